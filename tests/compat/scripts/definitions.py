"""Tables of the catalog with inferred columns, and with columns that ALTER TABLE has added."""

FILES = {
    "/tables/inferred_csv/first.csv": "city;day;celsius\nOslo;2020-01-02;-1,5\n",
    "/tables/inferred_json/first.json": '{"n":1,"tags":["a"],"place":{"x":1.5}}\n',
}
# Inferring the columns again would find another in each of these.
LATER_CSV = "city;day;celsius;wind\nBern;2020-01-04;3;7\n"
LATER_JSON = '{"n":2,"tags":[],"place":{"x":2},"other":true}\n'

FORMATS = {
    "added_parquet": "'format' = 'parquet'",
    "added_csv": "'format' = 'csv'",
    "added_header": "'format' = 'csv', 'csv.header' = 'true'",
    "added_json": "'format' = 'json'",
}
TABLES = ["inferred_csv", "inferred_json", *FORMATS]


def create(name: str, columns: str, options: str) -> str:
    place = f"'connector' = 'filesystem', 'path' = 'sdfs:///tables/{name}'"
    return f"CREATE TABLE {name} {columns} WITH ({place}, {options});"


def with_added_column(name: str, options: str) -> str:
    return (
        f"{create(name, '(n INT, k STRING)', options)} INSERT INTO {name} VALUES (1, 'old');"
        f"ALTER TABLE {name} ADD note STRING; INSERT INTO {name} VALUES (2, 'new', 'noted');"
    )


CATALOG = "".join(
    [
        create("inferred_csv", "(kelvin AS celsius + 273)", "'format' = 'csv'"),
        create("inferred_json", "", "'format' = 'json'"),
        *(with_added_column(name, options) for name, options in FORMATS.items()),
    ]
)
# The compaction meets files with and without the added column.
LATER_ROWS = "".join(
    f"INSERT INTO {name} VALUES (3, 'later', 'too'); ALTER TABLE {name} COMPACT;"
    for name in FORMATS
)
