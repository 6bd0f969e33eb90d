"""What the planner adds to a Kafka table: metadata columns, hints, and the identity of its data."""

from broker import Broker
from program import Rainstorm

BOUNDED = "/*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */"
SHANGHAI = "SET 'table.local-time-zone' = 'Asia/Shanghai';"


def table(broker: Broker, topic: str, columns: str, options: str = "") -> str:
    return f"""CREATE TEMPORARY TABLE t ({columns}) WITH (
        'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
        'properties.bootstrap.servers' = '{broker.address}',
        'scan.startup.mode' = 'earliest-offset' {options});"""


def test_metadata_is_cast_in_both_directions(broker: Broker, rainstorm: Rainstorm) -> None:
    topic = broker.topic(settings={"retention.ms": "-1"})
    columns = """sent TIMESTAMP(3) METADATA FROM 'timestamp', id INT,
        place INT METADATA FROM 'offset' VIRTUAL, headers MAP<STRING, STRING> METADATA, v STRING"""
    definition = SHANGHAI + table(broker, topic, columns)
    rainstorm.sql(
        f"""{definition}
        INSERT INTO t VALUES (TIMESTAMP '2024-01-01 08:00:00', 1, MAP['from', 'é'], 'a');"""
    )
    [record] = broker.records(topic)
    assert record.value == b'{"id":1,"v":"a"}'
    assert (record.timestamp, record.headers) == (1_704_067_200_000, [("from", "é".encode())])

    query = f"SELECT HOUR(sent) AS h, place, headers['from'] AS origin FROM t {BOUNDED}"
    for mode in ("batch", "streaming"):
        rows = rainstorm.sql(f"SET 'execution.runtime-mode' = '{mode}'; {definition} {query}")
        assert [(row["h"], row["place"], row["origin"]) for row in rows] == [(8, 0, "é")]


def test_a_job_resumes_unless_its_topic_changes(broker: Broker, rainstorm: Rainstorm) -> None:
    source, other, target = broker.topic(), broker.topic(), broker.topic()
    rainstorm.start_cluster()

    def script(topic: str, options: str = "") -> str:
        return f"""{table(broker, topic, "id INT", options)}
            CREATE TABLE copy WITH ('topic' = '{target}') LIKE t;
            INSERT INTO copy SELECT * FROM t;"""

    broker.send(source, ['{"id":1}'])
    rainstorm.submit("copy", script(source))
    broker.records(target, at_least=1)
    rainstorm.run("savepoint", "copy")
    rainstorm.run("cancel", "copy")

    (rainstorm.directory / "copy.sql").write_text(script(other))
    refusal = rainstorm.attempt("submit", "copy.sql", "--restore").stderr
    assert "the data of table 't' changed" in refusal

    broker.send(source, ['{"id":2}'])
    tuning = ", 'properties.fetch.min.bytes' = '2', 'scan.parallelism' = '3'"
    rainstorm.submit("copy", script(source, tuning), "--restore")
    values = [record.value for record in broker.records(target, at_least=2)]
    assert values == [b'{"id":1}', b'{"id":2}']
