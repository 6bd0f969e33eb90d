"""Converts Parquet events to the format that java/BinaryRowFormat.java describes and reads."""

from contextlib import ExitStack
from pathlib import Path

import duckdb
import pyarrow
import pyarrow.compute

from .options import PARALLELISM

EVENT_TYPES = ["person", "auction", "bid"]
BATCH_ROWS = 8192


def write_row_files(parquet: Path, directory: Path) -> None:
    """Writes one file for each type and reader. Each spans all of the time, in order."""
    with duckdb.connect(config={"temp_directory": f"{directory}.tmp"}) as connection:
        for number, name in enumerate(EVENT_TYPES):
            (directory / name).mkdir(parents=True)
            select = f"""SELECT {name}.* FROM '{parquet}/*.parquet'
                WHERE event_type = {number} ORDER BY {name}.dateTime"""
            with ExitStack() as stack:
                paths = [directory / name / f"{reader}.bin" for reader in range(PARALLELISM)]
                files = [stack.enter_context(path.open("wb")) for path in paths]
                for index, batch in enumerate(connection.sql(select).to_arrow_reader(BATCH_ROWS)):
                    files[index % PARALLELISM].write(encode(batch))


def encode(batch: pyarrow.RecordBatch) -> bytes:
    parts = []
    for column in batch.columns:
        if pyarrow.types.is_string(column.type):
            lengths = pyarrow.compute.binary_length(column).cast(pyarrow.uint16())
            parts += [as_bytes(lengths), column.cast(pyarrow.binary())]
        elif pyarrow.types.is_timestamp(column.type):
            parts.append(as_bytes(column.cast(pyarrow.timestamp("ms"))))
        else:
            parts.append(as_bytes(column))
    return b"".join(pyarrow.compute.binary_join_element_wise(*parts, b"").to_pylist())


def as_bytes(numbers: pyarrow.Array) -> pyarrow.Array:
    return numbers.view(pyarrow.binary(numbers.type.byte_width)).cast(pyarrow.binary())
