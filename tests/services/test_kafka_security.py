"""TLS, mutual TLS and SASL, with Java's properties, and what happens to wrong credentials."""

import subprocess

import pytest
from broker import PASSWORD, USER, Broker

PACKAGE = "org.apache.flink.kafka.shaded.org.apache.kafka.common.security"
MODULES = {"PLAIN": "plain.PlainLoginModule", "SCRAM-SHA-512": "scram.ScramLoginModule"}
ROWS = [{"n": 1}]


@pytest.fixture
def topic(broker):
    name = broker.topic()
    broker.send(name, ['{"n":1}'])
    return name


def query(topic: str, properties: dict[str, object]) -> str:
    pairs = ", ".join(f"'properties.{name}' = '{value}'" for name, value in properties.items())
    return f"""CREATE TEMPORARY TABLE t (n INT) WITH (
        'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json', {pairs},
        'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset');
        SELECT n FROM t"""


def trust(broker: Broker) -> dict[str, object]:
    return {"ssl.truststore.type": "PEM", "ssl.truststore.location": broker.certificate}


def tls(broker: Broker) -> dict[str, object]:
    return {"bootstrap.servers": broker.tls_address, "security.protocol": "SSL"}


def jaas(mechanism: str, password: str) -> str:
    return f'{PACKAGE}.{MODULES[mechanism]} required username="{USER}" password="{password}";'


def sasl(broker: Broker, mechanism: str = "PLAIN", password: str = PASSWORD) -> dict[str, object]:
    return {
        "bootstrap.servers": broker.sasl_address,
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": mechanism,
        "sasl.jaas.config": jaas(mechanism, password),
    }


def test_mutual_tls_takes_files_text_and_pkcs12(broker, rainstorm, topic, tmp_path):
    certificate = broker.certificate.read_text()
    encrypt = ["openssl", "pkcs8", "-topk8", "-in", broker.key, "-passout", "pass:key-word"]
    key = subprocess.run(encrypt, check=True, capture_output=True, text=True).stdout
    store = tmp_path / "client.p12"
    export = ["openssl", "pkcs12", "-export", "-in", broker.directory / "both.pem", "-out", store]
    subprocess.run([*export, "-passout", "pass:store-word"], check=True)
    files = {"ssl.keystore.type": "PEM", "ssl.keystore.location": broker.directory / "both.pem"}
    text = {
        "ssl.keystore.type": "PEM",
        "ssl.truststore.certificates": certificate.replace("\n", " "),
        "ssl.keystore.certificate.chain": certificate,
        "ssl.keystore.key": key,
        "ssl.key.password": "key-word",
    }
    pkcs12 = {"ssl.keystore.location": store, "ssl.keystore.password": "store-word"}
    for properties in [trust(broker) | files, text, trust(broker) | pkcs12]:
        assert rainstorm.sql(query(topic, tls(broker) | properties)) == ROWS


@pytest.mark.variants
@pytest.mark.parametrize("mechanism", MODULES)
def test_sasl_takes_flinks_login(broker, rainstorm, topic, mechanism):
    assert rainstorm.sql(query(topic, trust(broker) | sasl(broker, mechanism))) == ROWS


def test_a_reference_is_a_password_or_a_whole_login(broker, rainstorm, topic):
    rainstorm.environment |= {"WORD": PASSWORD, "LOGIN": jaas("PLAIN", PASSWORD)}
    properties = trust(broker) | sasl(broker, password="{{env:WORD}}")
    assert rainstorm.sql(query(topic, properties)) == ROWS
    assert rainstorm.sql(query(topic, properties | {"sasl.jaas.config": "{{env:LOGIN}}"})) == ROWS


@pytest.mark.variants
@pytest.mark.parametrize("mechanism", MODULES)
def test_a_wrong_password_is_named_but_not_shown(broker, rainstorm, topic, mechanism):
    rainstorm.environment["RAINSTORM_LOG"] = "rainstorm_kafka=trace"
    properties = trust(broker) | sasl(broker, mechanism, "hunter2") | {"debug": "all"}
    error = rainstorm.error(query(topic, properties))
    assert "authentication" in error.split(f"cannot read topic {topic}")[-1].lower()
    assert "hunter2" not in error


def test_a_broker_must_be_trusted_by_the_table_or_the_system(broker, rainstorm, topic):
    assert "certificate verify failed" in rainstorm.error(query(topic, sasl(broker)))
    rainstorm.environment["SSL_CERT_FILE"] = str(broker.certificate)
    assert rainstorm.sql(query(topic, sasl(broker))) == ROWS


def test_a_broker_that_wants_a_certificate_says_so(broker, rainstorm, topic):
    assert "certificate" in rainstorm.error(query(topic, tls(broker) | trust(broker)))
