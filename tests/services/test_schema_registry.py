"""The formats of a schema registry, against Confluent's serializers and a stub of its API."""

import base64
import json
from contextlib import closing

import pytest
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format
from registry import Registry
from test_schema_formats import ID_ONLY, datum, framed, logical, record, table

SETTINGS = {"subject.name.strategy.type": "TOPIC"}
DEAD = """CREATE TEMPORARY TABLE dead (reason STRING) WITH (
    'connector' = 'filesystem', 'path' = 'dead', 'format' = 'json');"""


@pytest.fixture
def registry():
    with closing(Registry()) as registry:
        yield registry


@pytest.fixture
def client(registry):
    return SchemaRegistryClient({"url": registry.url})


def of_value(topic):
    return SerializationContext(topic, MessageField.VALUE)


def inferred(name, *arguments):
    return table(name, "", *arguments).replace(" () ", " ")


def message_class(pool, name):
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


PART_PROTO = 'syntax = "proto3"; package shop; message Part { string name = 1; }'
ORDER_PROTO = """syntax = "proto3"; package shop; import "shop/part.proto";
    message Other { string id = 1; }
    message Outer { message Order { int64 id = 1; Part part = 2; optional int32 n = 3; } }"""
FILES = [
    """name: "shop/part.proto" package: "shop" syntax: "proto3"
    message_type { name: "Part" field { name: "name" number: 1 type: TYPE_STRING } }""",
    """name: "shop/order.proto" package: "shop" syntax: "proto3" dependency: "shop/part.proto"
    message_type { name: "Other" field { name: "id" number: 1 type: TYPE_STRING } }
    message_type { name: "Outer" nested_type {
        name: "Order"
        field { name: "id" number: 1 type: TYPE_INT64 }
        field { name: "part" number: 2 type: TYPE_MESSAGE type_name: ".shop.Part" }
        field { name: "n" number: 3 type: TYPE_INT32 proto3_optional: true oneof_index: 0 }
        oneof_decl { name: "_n" }
    } }""",
]


def test_protobuf_with_references_and_indexes(broker, rainstorm, registry, client):
    pool = descriptor_pool.DescriptorPool()
    for file in FILES:
        proto = text_format.Parse(file, descriptor_pb2.FileDescriptorProto())
        pool.AddSerializedFile(proto.SerializeToString())
    order, other = message_class(pool, "shop.Outer.Order"), message_class(pool, "shop.Other")
    source, own, latest = broker.topic(), broker.topic(), broker.topic()
    serialize = ProtobufSerializer(order, client, SETTINGS)
    orders = [order(id=1, part={"name": "a"}, n=0), order(id=2), order(id=3)]
    first, last = (serialize(it, of_value(source)) for it in (orders[0], orders[2]))
    unfit = ProtobufSerializer(other, client, SETTINGS)(other(id="x"), of_value(source))
    # A registry answers with text. This is an older version, which has only one field.
    old = {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message O { int32 id = 4; }'}
    older = b"\0" + registry.register("old", old).to_bytes(4) + b"\0\x20\x02"
    broker.send(source, [first, older, unfit, first[:6], last])
    registry.register(f"{latest}-value", registry.schemas[int.from_bytes(first[1:5]) - 1])
    (rainstorm.directory / "shop").mkdir()
    (rainstorm.directory / "shop/part.proto").write_text(PART_PROTO)
    (rainstorm.directory / "shop/order.proto").write_text(ORDER_PROTO)
    columns, name = "id BIGINT, part ROW<name STRING>, n INT", "protobuf-confluent"
    named = {".url": registry.url, ".message-class-name": "shop.Outer.Order"}
    rainstorm.sql(
        table("a", columns, broker, source, name, {".url": registry.url, "on-error": "skip"})
        + table("b", columns, broker, own, name, named | {".descriptor-file": "shop/order.proto"})
        + inferred("c", broker, latest, name, named)
        + "INSERT INTO b SELECT * FROM a; INSERT INTO c SELECT * FROM a;"
    )
    deserialize = ProtobufDeserializer(order, SETTINGS, client)
    for topic in (own, latest):
        assert [deserialize(it.value, of_value(topic)) for it in broker.records(topic)] == orders
        assert len(registry.subjects[f"{topic}-value"]) == 1


TYPES = """b BOOLEAN, i INT, l BIGINT, d DOUBLE, s STRING, n DECIMAL(10, 2), dt DATE,
    ts TIMESTAMP_LTZ(3), r ROW<x INT>, a ARRAY<STRING>, m MAP<STRING, INT>"""
VALUES = """SELECT TRUE, 0, -5, 0.5, 'ä', -12.34, DATE '1969-12-31', TO_TIMESTAMP_LTZ(1500, 3),
    ROW(7), ARRAY['x'], MAP['k', 1]"""


@pytest.mark.parametrize("name", ["protobuf-confluent", "json-confluent"])
def test_a_derived_schema_describes_its_messages(broker, rainstorm, registry, client, name):
    topic, options = broker.topic(), {".url": registry.url}
    sink = table("a", TYPES, broker, topic, name, options)
    rainstorm.sql(f"{sink} INSERT INTO a {VALUES}; ")
    rainstorm.sql(f"{sink} INSERT INTO a (l) VALUES (1)")
    query = "SELECT b, i, l, d, s, n, dt, CAST(ts AS TIMESTAMP(3)) AS ts, r, a, m FROM a"
    rows = rainstorm.sql(sink + query)
    assert rows[0]["n"] in (-12.34, "-12.34") and rows[0]["i"] == 0
    assert {key for key, value in rows[1].items() if value is not None} == {"l"}
    assert rainstorm.sql(inferred("a", broker, topic, name, options) + query) == rows
    message = broker.records(topic)[0].value
    if name == "json-confluent":
        read = JSONDeserializer(None, schema_registry_client=client, conf=SETTINGS)
        assert read(message, of_value(topic))["ts"] == "1970-01-01T00:00:01.500Z"
        return
    proto = descriptor_pb2.FileDescriptorProto.FromString(
        base64.b64decode(registry.schemas[0]["schema"])
    )
    pool = descriptor_pool.Default()
    pool.Add(proto)
    read = ProtobufDeserializer(message_class(pool, "Record"), SETTINGS, client)
    row = read(message, of_value(topic))
    assert (row.n.value, row.n.scale) == ((-1234).to_bytes(2, signed=True), 2)
    assert (row.dt.year, row.ts.nanos, row.r.x, dict(row.m)) == (1969, 500_000_000, 7, {"k": 1})


def test_json_with_references(broker, rainstorm, registry, client):
    home = {"type": "object", "properties": {"city": {"type": "string"}}}
    client.register_schema("home", Schema(json.dumps(home), "JSON"))
    properties = {
        "id": {"type": "integer"},
        "home": {"$ref": "home.json"},
        "mixed": {"type": ["integer", "string"]},
    }
    text = json.dumps({"title": "User", "type": "object", "properties": properties})
    schema = Schema(text, "JSON", [SchemaReference("home.json", "home", 1)])
    source, sink = broker.topic(), broker.topic()
    serialize = JSONSerializer(schema, client, conf=SETTINGS)
    users = [{"id": 1, "home": {"city": "Oslo"}, "mixed": 5}, {"id": 2}]
    broker.send(source, [serialize(it, of_value(source)) for it in users])
    client.register_schema(f"{sink}-value", schema)
    rainstorm.sql(
        inferred("a", broker, source, "json-confluent", {".url": registry.url})
        + inferred("b", broker, sink, "json-confluent", {".url": registry.url})
        + "INSERT INTO b SELECT * FROM a"
    )
    deserialize = JSONDeserializer(None, schema_registry_client=client, conf=SETTINGS)
    written = [deserialize(it.value, of_value(sink)) for it in broker.records(sink)]
    assert written == [users[0] | {"mixed": "5"}, users[1]]


@pytest.mark.variants
@pytest.mark.parametrize(
    ("name", "schema", "key"),
    [
        ("avro-confluent", '"long"', 7),
        ("avro-confluent", '"bytes"', b"\x01\xff"),
        ("json-confluent", '{"type": "string"}', "k"),
    ],
)
def test_a_bare_key_is_the_primary_key(broker, rainstorm, registry, client, name, schema, key):
    is_avro = name == "avro-confluent"
    serialize = (
        AvroSerializer(client, schema, conf=SETTINGS)
        if is_avro
        else JSONSerializer(schema, client, conf=SETTINGS)
    )
    source, sink = broker.topic(), broker.topic()
    for topic in (source, sink):
        encoded = serialize(key, SerializationContext(topic, MessageField.KEY))
        registry.register(f"{topic}-value", {"schema": json.dumps(ID_ONLY)})
    broker.send(source, [framed(registry, ID_ONLY, {"id": n}) for n in (1, 2)], key=encoded)
    options = f"""'connector' = 'upsert-kafka', 'properties.bootstrap.servers' = '{broker.address}',
        'key.format' = '{name}', 'key.{name}.url' = '{registry.url}',
        'value.format' = 'avro-confluent', 'value.avro-confluent.url' = '{registry.url}'"""
    key_type = {int: "BIGINT", bytes: "BYTES", str: "STRING"}[type(key)]
    rows = rainstorm.sql(f"""
        CREATE TEMPORARY TABLE a
        WITH ({options}, 'topic' = '{source}', 'scan.bounded.mode' = 'latest-offset');
        CREATE TEMPORARY TABLE b (k {key_type}, id INT, PRIMARY KEY (k) NOT ENFORCED)
        WITH ({options}, 'topic' = '{sink}', 'value.fields-include' = 'EXCEPT_KEY');
        INSERT INTO b SELECT `key`, id FROM a;
        SELECT SUM(id) AS total FROM a""")
    assert rows[-1] == {"total": 2}
    assert {it.key for it in broker.records(sink)} == {encoded}


def test_avro_columns_come_from_a_deleted_subject(broker, rainstorm, registry):
    def of_debezium(plain, name):
        return {"type": plain, "connect.name": f"io.debezium.time.{name}"}

    state = {"type": "enum", "name": "State", "symbols": ["NEW"]}
    price = logical("bytes", "decimal", precision=5, scale=2)
    fields = {
        "mixed": ["null", "boolean", "long", "double", "string", price],
        "micros": of_debezium("long", "MicroTimestamp"),
        "zoned": of_debezium("string", "ZonedTimestamp"),
    }
    topic = broker.topic()
    registry.register("state", {"schema": json.dumps(state)})
    references = [{"name": "State", "subject": "state", "version": 1}]
    schema = {"schema": json.dumps(record("r", state="State", **fields)), "references": references}
    prefix = b"\0" + registry.register(f"{topic}-value", schema).to_bytes(4)
    registry.deleted = {"state", f"{topic}-value"}
    row = {"state": "NEW", "micros": 1_000_001, "zoned": "1970-01-01T02:00:01.000001+02:00"}
    whole = record("r", state=state, **fields)
    values = [None, True, 2**40, 1.5, "x", b"\xfb"]
    broker.send(topic, [prefix + datum(whole, row | {"mixed": it}) for it in values])
    rows = rainstorm.sql(
        "SET 'table.local-time-zone' = 'UTC';"
        + inferred("a", broker, topic, "avro-confluent", {".url": registry.url})
        + """SELECT mixed FROM a WHERE state = 'NEW' AND CAST(zoned AS TIMESTAMP(6)) = micros
        AND micros = TIMESTAMP '1970-01-01 00:00:01.000001'"""
    )
    assert [it["mixed"] for it in rows] == [None, "true", str(2**40), "1.5", "x", "-0.05"]
    missing = inferred("a", broker, "absent", "avro-confluent", {".url": registry.url})
    assert "no subject for the values of topic absent" in rainstorm.error(missing)


def test_a_lagging_replica_is_asked_again_and_garbage_is_not(broker, rainstorm, registry):
    topic = broker.topic()
    garbage = [b"\0" + (1000 + n).to_bytes(4) for n in range(20)]
    broker.send(topic, [framed(registry, ID_ONLY, {"id": 7}), *garbage * 10])
    registry.lagging = 1
    options = {".url": registry.url, ".unknown-id.timeout": "1 s", "on-error": "skip"}
    source = table("a", "id INT, `Id` INT", broker, topic, "avro-confluent", options)
    query = f"SET 'execution.runtime-mode' = 'batch'; {source} SELECT * FROM a"
    done = rainstorm.attempt("sql", "-c", query, "--format", "json")
    assert json.loads(done.stdout) == {"id": 7, "Id": None}
    assert "column 'Id' never occurs" in done.stderr
    assert len(registry.requests) < 10 * len(garbage)


def test_a_sink_registers_only_if_it_may(broker, rainstorm, registry, client):
    topic, schema = broker.topic(), record("Payment", id="long", note="string")
    schema["fields"][1]["default"] = "none"
    registry.register(f"{topic}-value", {"schema": json.dumps(schema)})

    def insert(options):
        options |= {".url": registry.url, ".properties.auto.register.schemas": "false"}
        sink = table("b", "id BIGINT", broker, topic, "avro-confluent", options)
        return sink + "INSERT INTO b VALUES (1)"

    assert "'auto.register.schemas' is false" in rainstorm.error(insert({}))
    rainstorm.sql(insert({".schema": json.dumps(schema)}))
    rainstorm.sql(insert({".properties.use.latest.version": "true"}))
    deserialize = AvroDeserializer(client, conf=SETTINGS)
    written = [deserialize(it.value, of_value(topic)) for it in broker.records(topic)]
    assert written == [{"id": 1, "note": "none"}] * 2
    assert len(registry.schemas) == 1


STATE = record("r", s={"type": "enum", "name": "S", "symbols": ["A", "B"]})
REFUSING = {
    "avro-confluent": {".schema": json.dumps(STATE)},
    "protobuf-confluent": {".schema": "enum S { A = 0; B = 1; } message R { optional S s = 1; }"},
    "json-confluent": {".schema": json.dumps({"properties": {"s": {"enum": ["A", "B"]}}})},
    "raw": {".charset": "US-ASCII"},
    "csv": {".disable-quote-character": "true"},
}


@pytest.mark.variants
@pytest.mark.parametrize(
    ("name", "guarantee"),
    [
        *((it, "at-least-once") for it in REFUSING),
        ("avro-confluent", "exactly-once"),
        ("raw", "none"),
    ],
)
def test_a_refused_row_is_a_dead_letter(broker, rainstorm, registry, name, guarantee):
    topic = broker.topic()
    options = {"sink.delivery-guarantee": guarantee, "sink.dead-letter.table": "dead"}
    options["sink.transactional-id-prefix"] = topic
    options |= REFUSING[name] | ({".url": registry.url} if "confluent" in name else {})
    sink = table("b", "s STRING", broker, topic, name, options)
    insert = "INSERT INTO b VALUES ('ä,'), ('A'), ('B'), ('ä,'), ('A');"
    rows = rainstorm.sql(f"{DEAD} {sink} {insert} SELECT reason FROM dead")
    assert len(rows) == 2 and all("'s'" in it["reason"] or "ä," in it["reason"] for it in rows)
    first, second, third = (it.value for it in broker.records(topic))
    assert first == third != second
