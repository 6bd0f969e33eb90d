"""Converts between Arrow tables and the HTTP API. Only this module needs pyarrow."""

import json
from collections.abc import Iterator, Sequence

from .errors import RainstormError
from .values import encoded

try:
    import pyarrow as pa
except ImportError as error:
    raise ImportError("Arrow tables need pyarrow: install rainstorm-client[arrow]") from error

# The number of rows that are converted to JSON at once.
BATCH_ROWS = 16_384


def table_of_stream(parts: Sequence[bytes]) -> pa.Table:
    """Reads the parts of an Arrow stream. A statement without a result sends none."""
    return pa.ipc.open_stream(b"".join(parts)).read_all() if parts else pa.table({})


def table_of_frame(frame: object) -> pa.Table:
    """Converts a pandas frame, or any object that exports an Arrow stream."""
    if not hasattr(frame, "iloc") or not hasattr(frame, "index"):
        return pa.table(frame)
    # An index without a name only numbers the rows.
    has_index = any(name is not None for name in frame.index.names)
    return pa.Table.from_pandas(frame, preserve_index=has_index)


def bodies(table: pa.Table, bytes_max: int) -> Iterator[bytes]:
    """Yields the rows as JSON Lines, in bodies of at most `bytes_max`. There is at least one."""
    if len(set(table.column_names)) < table.num_columns:
        raise RainstormError("invalid_request", "the table has two columns of the same name")
    body = bytearray()
    for batch in table.to_batches(BATCH_ROWS):
        text = json_lines(batch)
        for piece in [text] if len(text) <= bytes_max else text.splitlines(keepends=True):
            if body and len(body) + len(piece) > bytes_max:
                yield bytes(body)
                body.clear()
            body += piece
    yield bytes(body)


def json_lines(batch: pa.RecordBatch) -> bytes:
    # Importing it takes longer than reading a large result.
    import pyarrow.compute as pc

    if not batch.num_rows or not batch.num_columns:
        return b""
    parts: list[str | pa.Array] = []
    for name, column in zip(batch.schema.names, batch.columns, strict=True):
        key = ("," if parts else "{") + json.dumps(name) + ":"
        parts += [key, pc.fill_null(json_values(column), "null")]
    lines = pc.binary_join_element_wise(*parts, "}\n", "")
    return "".join(lines.to_pylist()).encode()


def json_values(column: pa.Array) -> pa.Array:
    """Returns the JSON of each value. The common types need no loop in Python."""
    import pyarrow.compute as pc

    if pa.types.is_dictionary(column.type):
        column = pa.array(column.to_pylist(), column.type.value_type)
    kind = column.type
    if pa.types.is_timestamp(kind):
        # Without a zone, Arrow's value is UTC.
        text = column.cast(pa.timestamp(kind.unit)).cast(pa.string())
        return pc.binary_join_element_wise('"', text, 'Z"' if kind.tz else '"', "")
    is_finite = pa.types.is_float64(kind) and pc.all(pc.is_finite(column)).as_py()
    if is_finite or pa.types.is_integer(kind) or pa.types.is_boolean(kind):
        return column.cast(pa.string())
    if kind in (pa.string(), pa.large_string(), pa.string_view(), pa.date32()):
        text = column.cast(pa.string())
        if not pc.any(pc.match_substring_regex(text, r'["\\\x00-\x1f]')).as_py():
            return pc.binary_join_element_wise('"', text, '"', "")
    values = column.to_pylist(maps_as_pydicts="strict")
    return pa.array([json.dumps(encoded(value)) for value in values], pa.string())
