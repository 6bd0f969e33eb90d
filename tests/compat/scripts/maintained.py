"""The jobs that write or follow compacted tables, or that use the catalog and inferred columns."""

from jobs import Insert, Job

FUNCTION = "CREATE FUNCTION shout(s STRING) RETURNS STRING RETURN UPPER(s)"

COPIED = Insert(
    "copied",
    "id INT, k STRING, legs BIGINT",
    "SELECT id, shout(e.k), legs FROM (SELECT *, PROCTIME() AS now FROM events) AS e\n"
    "LEFT JOIN 'sdfs:///in/names.csv' FOR SYSTEM_TIME AS OF e.now AS n ON e.k = n.k",
    format="parquet",
)
FOLDED = Insert(
    "folded",
    "k STRING, n BIGINT, PRIMARY KEY (k) NOT ENFORCED",
    "SELECT k, COUNT(*) FROM events GROUP BY k",
    "upsert",
    format="parquet",
)
WRITERS = [Job("copied", "", [COPIED]), Job("folded", "GroupAggregate", [FOLDED])]

FOLLOWER = Job(
    "follower",
    "",
    [Insert("follower", "id INT, k STRING", "SELECT id, k FROM followed_copy")],
    definitions=[
        COPIED.create(
            "followed_copy", COPIED.columns, ", 'source.monitor-interval' = '200 ms'"
        ).removesuffix(";")
    ],
)

COMPACT = " ".join(
    f"{insert.definition()} ALTER TABLE out_{insert.table} COMPACT;" for insert in (COPIED, FOLDED)
)
