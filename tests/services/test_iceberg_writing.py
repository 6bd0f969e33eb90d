"""Java and PyIceberg read the types, partitions and statistics that Rainstorm writes."""

import math
from uuid import UUID

import pytest
from iceberg_catalog import Table, by_id
from iceberg_types import COLUMNS, ROWS, SCHEMA

KEY = ", PRIMARY KEY (id) NOT ENFORCED"
DECLARED = """id BIGINT, flag BOOLEAN, i INT, l BIGINT, f FLOAT, d DOUBLE, d9 DECIMAL(9, 2),
    d18 DECIMAL(18, 4), d38 DECIMAL(38, 10), dt DATE, tm TIME, ts TIMESTAMP(6),
    tz TIMESTAMP_LTZ(6), s STRING, b BYTES, u STRING, fx BYTES, numbers ARRAY<INT>,
    counts MAP<STRING, BIGINT>, place ROW<a INT, tags ARRAY<STRING>>,
    items ARRAY<ROW<n BIGINT, s STRING>>"""
# In a table that Rainstorm creates from these columns, `u` is a string.
OUR_ROWS = [tuple(str(it) if isinstance(it, UUID) else it for it in row) for row in ROWS]
PRIMITIVES = [name for name, column in COLUMNS.items() if isinstance(column[0], str)]
TRANSFORMS = {
    "identity": ("{}", "flag i l f d d9 d38 dt tm ts tz s b"),
    "bucket[1000]": ("bucket(1000, {})", "i l d9 d18 d38 dt tm ts tz s b"),
    "truncate[3]": ("truncate(3, {})", "i l d9 d38 s b"),
    "year": ("year({})", "dt ts tz"),
    "month": ("month({})", "dt ts tz"),
    "day": ("day({})", "dt ts tz"),
    "hour": ("hour({})", "ts tz"),
}


@pytest.fixture(scope="module")
def original(iceberg):
    """Declares a table with every type, which Java has written."""
    table = Table(iceberg).create(SCHEMA)
    table.java("append", rows=ROWS)
    assert table.python_rows() == in_pyiceberg(ROWS)
    return f"CREATE TEMPORARY TABLE original ({DECLARED}) {table.options()};"


def values_of(column, rows):
    return [(row[list(SCHEMA).index(column)], row) for row in rows]


def in_pyiceberg(rows):
    """PyIceberg reads a NULL list of structs as an empty list, whoever wrote it."""
    return [(*row[:-1], row[-1] or []) for row in rows]


def files_of(table):
    return [task.file for task in table.pyiceberg().scan().plan_files()]


@pytest.mark.variants
@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.parametrize("creator", ["rainstorm", "java"])
def test_every_type_is_appended_and_upserted(lake, original, rainstorm, creator, version):
    rows = OUR_ROWS if creator == "rainstorm" else ROWS
    keyed, options = Table(lake.catalog), {"format-version": version}
    if creator == "java":
        lake.create(SCHEMA, version)
        keyed.create(SCHEMA, version)
    tables = f"""{original} SET 'parallelism.default' = '1';
        CREATE TEMPORARY TABLE appended ({DECLARED}) {lake.options(options)};
        CREATE TEMPORARY TABLE keyed ({DECLARED}{KEY}) {keyed.options(options)};"""
    rainstorm.sql(f"""{tables} INSERT INTO appended SELECT * FROM original;
        INSERT INTO keyed SELECT id + 1, {", ".join(COLUMNS)} FROM original""")
    rainstorm.sql(f"{tables} INSERT INTO keyed SELECT * FROM original")
    for table, expected in [(lake, rows), (keyed, [*rows, (4, *rows[2][1:])])]:
        assert table.metadata()["format-version"] == version
        assert table.rows() == expected
        assert table.python_rows() == in_pyiceberg(expected)


def test_java_prunes_files_by_their_statistics(lake, original, rainstorm):
    lake.create(SCHEMA, id="identity")
    rainstorm.sql(f"""{original} CREATE TEMPORARY TABLE t ({DECLARED}) {lake.options()};
        INSERT INTO t SELECT * FROM original""")
    files = {file.partition[0]: file.file_path for file in files_of(lake)}
    for column in PRIMITIVES:
        for value, row in values_of(column, ROWS):
            # Engines disagree on the order of UUIDs, so these have no bounds.
            ids = [1, 2] if isinstance(value, UUID) else [row[0]]
            planned = lake.java("plan", column=column, equals=value)
            assert set(planned) == {files[it] for it in ids}, column
            assert lake.rows(column=column, equals=value) == [row], column


@pytest.mark.parametrize("transform", TRANSFORMS)
def test_partitions_equal_those_of_java(lake, original, rainstorm, transform):
    pattern, columns = TRANSFORMS[transform][0], TRANSFORMS[transform][1].split()
    options = lake.options({"partitioning": ", ".join(map(pattern.format, columns))})
    rainstorm.sql(f"""{original} SET 'table.local-time-zone' = 'Asia/Tokyo';
        CREATE TEMPORARY TABLE t ({DECLARED}) {options}; INSERT INTO t SELECT * FROM original""")
    (spec,) = lake.metadata()["partition-specs"]
    assert [field["transform"] for field in spec["fields"]] == [transform] * len(columns)
    assert lake.python_rows() == in_pyiceberg(OUR_ROWS)
    for column in columns:
        for value, row in values_of(column, OUR_ROWS):
            assert lake.rows(column=column, equals=value) == [row], column
    ours = {file.partition for file in files_of(lake)}
    lake.java("append", rows=OUR_ROWS)
    assert {file.partition for file in files_of(lake)} == ours


@pytest.mark.parametrize("transform", ["identity", "bucket[1000]", "void"])
def test_a_table_of_java_is_partitioned_by_uuid_and_fixed(lake, original, rainstorm, transform):
    lake.create(SCHEMA, u=transform, fx="bucket[1]" if transform == "identity" else transform)
    rainstorm.sql(f"""{original} CREATE TEMPORARY TABLE t ({DECLARED}) {lake.options()};
        INSERT INTO t SELECT * FROM original""")
    for column in ("u", "fx"):
        for value, row in values_of(column, ROWS):
            assert lake.rows(column=column, equals=value) == [row], column


def test_partitions_by_fixed_values_are_refused(lake, original, rainstorm):
    """Java 1.12 and PyIceberg encode them differently, so one could not read the manifests."""
    lake.create(SCHEMA, fx="identity")
    message = rainstorm.error(f"""{original} CREATE TEMPORARY TABLE t ({DECLARED}) {lake.options()};
        INSERT INTO t SELECT * FROM original""")
    assert "fixed column are not supported" in message
    assert lake.snapshots() == []


def test_small_integers_nanoseconds_and_nan_are_written(lake, rainstorm):
    moment = "2024-01-02T03:04:05.123456789"
    rainstorm.sql(f"""CREATE TEMPORARY TABLE t (id TINYINT, small SMALLINT, ms TIMESTAMP(3),
          ns TIMESTAMP(9), d DOUBLE) {lake.options({"format-version": 3})};
        INSERT INTO t SELECT id, -300, TIMESTAMP '{moment}', TIMESTAMP '{moment}', d
        FROM (VALUES (1, 0e0 / 0), (2, 1.5e0)) AS v (id, d)""")
    first, second = lake.rows()
    assert (*first[:2], first[2].microsecond, first[3]) == (1, -300, 123000, moment)
    assert math.isnan(first[4])
    assert lake.rows(column="d", equals=1.5) == [second]
    (found,) = lake.pyiceberg().scan("d IS NAN").to_arrow().to_pylist()
    assert (found["id"], found["ns"].isoformat()) == (1, moment)


@pytest.mark.variants
@pytest.mark.parametrize("version", [2, 3])
def test_an_upsert_moves_rows_that_java_wrote_and_adds_a_column(lake, rainstorm, version):
    lake.create({"id!": "long", "region": "string"}, version, region="identity")
    lake.java("append", rows=[(n, "eu") for n in range(5)])
    lake.java("change", ids=[0, 1])
    rainstorm.sql(f"""CREATE TEMPORARY TABLE t (id BIGINT, note STRING, region STRING{KEY})
        {lake.options()}; INSERT INTO t VALUES (1, 'back', 'eu'), (2, 'moved', 'us')""")
    expected = [(1, "eu", "back"), (2, "us", "moved"), (3, "eu", None), (4, "eu", None)]
    assert lake.rows() == lake.python_rows() == expected


def test_a_table_of_pyiceberg_takes_only_values_that_fit(lake, rainstorm):
    import pyarrow as pa

    fields = [pa.field("id", pa.int64(), False), ("token", pa.uuid()), ("code", pa.binary(2))]
    client, token = lake.catalog.pyiceberg(), UUID(int=7)
    client.create_namespace(lake.namespace)
    client.create_table(str(lake), pa.schema(fields))
    insert = f"""SET 'restart-strategy.type' = 'none';
        CREATE TEMPORARY TABLE t (id BIGINT, token STRING, code BYTES) {lake.options()};
        INSERT INTO t VALUES"""
    rainstorm.sql(f"{insert} (1, '{token}', X'4142')")
    for column, values in [
        ("id", f"NULL, '{token}', X'4142'"),
        ("token", "2, 'short', X'4142'"),
        ("code", f"3, '{token}', X'41'"),
    ]:
        assert f"'{column}'" in rainstorm.error(f"{insert} ({values})")
    assert lake.rows() == lake.python_rows() == [(1, token, b"AB")]


@pytest.mark.variants
@pytest.mark.parametrize("version", [2, 3])
def test_others_read_a_table_in_a_directory(lake, original, rainstorm, s3, version):
    from pyiceberg.table import StaticTable

    warehouse = lake.catalog.warehouse
    options = {"uri": None, "warehouse": warehouse, "format-version": version}
    options["partitioning"] = "bucket(1, id)"
    for condition in ("TRUE", "id = 2"):
        rainstorm.sql(f"""{original} CREATE TEMPORARY TABLE t ({DECLARED}{KEY})
            {lake.options(options)}; INSERT INTO t SELECT * FROM original WHERE {condition}""")
    folder = f"{warehouse}/{lake.namespace}/{lake.name}/metadata"
    newest = int(s3.request("GET", f"{folder.removeprefix('s3://')}/version-hint.text"))
    file = f"{folder}/v{newest}.metadata.json"
    assert lake.rows(table=file) == OUR_ROWS
    rows = StaticTable.from_metadata(file, lake.catalog.pyiceberg().properties).scan().to_arrow()
    assert by_id(rows.to_pylist(maps_as_pydicts="strict")) == in_pyiceberg(OUR_ROWS)
