"""A password reaches the broker, and appears nowhere else."""

import os
import pty
import select
import subprocess

import pytest
from broker import PASSWORD, USER

LOGIN_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"


def table(broker, topic, password, name="t"):
    login = f'{LOGIN_MODULE} required username="{USER}" password="{password}";'
    return f"""CREATE TABLE {name} (n INT) WITH (
        'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
        'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset',
        'properties.bootstrap.servers' = '{broker.sasl_address}',
        'properties.security.protocol' = 'SASL_SSL', 'properties.sasl.mechanism' = 'SCRAM-SHA-512',
        'properties.ssl.truststore.type' = 'PEM',
        'properties.ssl.truststore.location' = '{broker.certificate}',
        'properties.sasl.jaas.config' = '{login}');"""


@pytest.mark.parametrize("kind", ["secret", "env", "file"])
def test_a_reference_supplies_the_password(broker, rainstorm, kind):
    file = rainstorm.directory / "password"
    file.write_text(PASSWORD + "\n")
    rainstorm.environment["KAFKA_PASSWORD"] = PASSWORD
    name = {"secret": "kafka", "env": "KAFKA_PASSWORD", "file": file}[kind]
    definition = table(broker, broker.topic(), f"{{{{{kind}:{name}}}}}")
    rainstorm.sql(f"CREATE SECRET Kafka AS '{PASSWORD}'; {definition}")
    assert rainstorm.sql("INSERT INTO t VALUES (7); SELECT * FROM t") == [{"n": 7}]


def test_no_output_has_the_password(broker, rainstorm):
    topic, wrong = broker.topic(), PASSWORD + "x"
    definition = table(broker, topic, PASSWORD)
    rainstorm.start_cluster()
    rainstorm.sql(definition)
    rainstorm.submit("write", f"{definition} INSERT INTO t VALUES (1)")
    rainstorm.wait_for_state("write", "finished")
    failures = [
        table(broker, topic, wrong, "wrong") + " SELECT * FROM wrong",
        table(broker, topic, PASSWORD, "typo").replace("jaas.config", "jaas.confg"),
        table(broker, topic, PASSWORD, "quotes").replace('"', "'"),
        table(broker, topic, PASSWORD, "module").replace(" required ", " "),
        f"CREATE SECRET s '{PASSWORD}'",
    ]
    outputs = [rainstorm.error(text) for text in failures]
    queries = ["SHOW CREATE TABLE t", "EXPLAIN INSERT INTO t SELECT * FROM t"]
    queries += ["EXPLAIN ANALYZE SELECT * FROM t", "SELECT * FROM rainstorm.jobs"]
    outputs += [rainstorm.run("sql", "-c", text) for text in queries]
    outputs += [rainstorm.run("jobs", "write", *flags) for flags in ([], ["--sql"], ["--events"])]
    outputs += [rainstorm.log("m1"), rainstorm.log("w1")]
    assert [output for output in outputs if PASSWORD in output] == []
    shown = rainstorm.sql("SHOW CREATE TABLE t")[0]["sql"]
    assert "is masked" in rainstorm.error(f"DROP TABLE t; {shown}")


def test_the_history_has_no_password(broker, rainstorm):
    terminal, device = pty.openpty()
    prompt = subprocess.Popen(
        [rainstorm.binary, "sql"],
        cwd=rainstorm.directory,
        env={**rainstorm.environment, "HOME": str(rainstorm.directory)},
        stdin=device,
        stdout=device,
        stderr=device,
        start_new_session=True,
    )

    def read_until(text):
        shown = b""
        while text not in shown:
            assert select.select([terminal], [], [], 60)[0], shown
            chunk = os.read(terminal, 65536)
            # The line editor asks where the cursor is.
            os.write(terminal, b"\x1b[1;1R" * chunk.count(b"\x1b[6n"))
            shown += chunk

    try:
        read_until(b"> ")
        os.write(terminal, f"CREATE SECRET s AS '{PASSWORD}';\r".encode())
        read_until(b"secret s created")
    finally:
        prompt.kill()
        prompt.wait()
    history = (rainstorm.directory / ".rainstorm_history").read_text()
    assert history.strip() == "CREATE SECRET s AS '******';"
