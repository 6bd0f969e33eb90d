"""The sinks into OpenSearch and Redis."""

import itertools
import json
import random
import subprocess
from contextlib import closing

import pytest
from api import Api, result
from database import Database, Faults, Session, running
from host import free_ports, wait_until
from opensearch import Index, Proxy, opensearch_server
from schedule import SEED, fault_count
from test_guides import examples
from test_view_history import FRESH
from test_webhook import DEAD, sink
from valkey import Keys, Valkey

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, v STRING); INSERT INTO t VALUES (1, '1'), (2, '2')"


@pytest.fixture
def index(shared):
    return Index(shared.get("opensearch", lambda _: opensearch_server()))


@pytest.fixture
def valkey(tmp_path):
    with closing(Valkey(tmp_path, "--appendonly", "yes", "--appendfsync", "always")) as server:
        yield server


@pytest.fixture
def targets(index, valkey):
    return {"search": index, "hashes": Keys(valkey, "hash"), "strings": Keys(valkey, "json")}


@pytest.fixture
def api(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(TABLE)
    return api


@pytest.fixture
def certificate(tmp_path):
    """A file with a self-signed certificate and its key."""
    command = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test
        -addext subjectAltName=IP:127.0.0.1 -keyout both.pem -out both.pem"""
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    return tmp_path / "both.pem"


def values(target):
    return {key: document.get("v") for key, document in target.documents().items()}


def verdict(api, name):
    _, outcome, _, differing_rows, _ = api.sql(f"VERIFY SINK {name}")[0]
    return outcome, differing_rows


def await_status(api, text):
    wait_until(text, lambda: text in str(api.sql("SELECT * FROM rainstorm.pipelines")))


def test_rows_become_documents(api, targets):
    api.sql("""CREATE TABLE wide (a STRING, b TIMESTAMP(3), price DECIMAL(30, 2), gone INT,
          lines ARRAY<ROW<sku STRING, n INT>>, extra JSONB, PRIMARY KEY (a, b));
        INSERT INTO wide VALUES ('é_:"', '2026-01-02 03:04:05.600', 1.50, NULL,
          ARRAY[ROW('tea', 2)], '{"big": [9007199254740993]}')""")
    for name, target in targets.items():
        api.sql(f"CREATE SINK {name} FROM wide WITH ({target.options()})")
    found = {name: target.documents() for name, target in targets.items()}
    key = {"a": 'é_:"', "b": "2026-01-02 03:04:05.600"}
    nested = {"lines": [{"sku": "tea", "n": 2}], "extra": {"big": [9007199254740993]}}
    document = key | nested | {"price": 1.5, "gone": None}
    assert found["search"] == {r'é\_:"_2026-01-02T03:04:05.600': document}
    assert found["strings"] == {r'é_\:":2026-01-02T03:04:05.600': document}
    [fields] = found["hashes"].values()
    assert {name: json.loads(fields.pop(name)) for name in nested} == nested
    assert fields == key | {"price": "1.50"}
    assert {verdict(api, name) for name in targets} == {("equal", 0)}
    api.sql("DELETE FROM wide; FLUSH")
    assert [target.documents() for target in targets.values()] == [{}, {}, {}]


def test_a_joined_view_has_the_ids_and_the_values_that_postgres_shows(api, valkey):
    keys = Keys(valkey, "json")
    api.sql(f"""SET 'table.sql-dialect' = 'postgres';
        CREATE TABLE p (id numeric PRIMARY KEY, name text); INSERT INTO p VALUES (100, 'tea');
        CREATE MATERIALIZED VIEW v AS SELECT p.id, p.name, avg(t.id) AS mean,
          array_agg(jsonb_build_object('n', 1)) AS parts FROM p JOIN t ON t.id < p.id GROUP BY p.id;
        CREATE SINK s FROM v WITH ({keys.options()}); UPDATE p SET name = 'rice'; FLUSH""")
    document = '{"id":100.0,"name":"rice","mean":1.5,"parts":[{"n":1},{"n":1}]}'
    assert valkey.client.get("json:100") == document
    nested = keys.options().replace("json:", "json:t:")
    (warning,) = result(api.run(f"CREATE SINK other FROM t WITH ({nested})"))["warnings"]
    assert "prefix with sink 's'" in warning


def test_a_deleted_index_and_an_alias_of_several_indexes_are_reported(api, index):
    hosts = index.server.url.replace("//", "//ada:sesame@")
    api.sql(f"CREATE SINK s FROM t {FRESH} WITH ({index.options(hosts)})")
    assert "ada:******@" in str(api.sql("SHOW CREATE SINK s"))
    index.server.call("DELETE", index.name)
    api.sql("UPDATE t SET v = 'a'; FLUSH")
    await_status(api, "written to its table again")
    assert values(index) == {"1": "a", "2": "a"}
    index.server.call("DELETE", index.name)
    for number in range(2):
        aliases = {index.name: {"is_write_index": number == 1}}
        index.server.call("PUT", f"{index.name}-{number}", json={"aliases": aliases})
    api.sql("UPDATE t SET v = 'b'")
    await_status(api, "an alias of several indexes")


def test_planted_differences_are_found_and_repaired(api, targets, valkey):
    api.sql("INSERT INTO t SELECT n, 'x' FROM generate_series(3, 1200) AS g(n)")
    valkey.client.set("other:1", "kept")
    for name, target in targets.items():
        target.put("copy", {"id": 1, "v": "1"})
        created = result(api.run(f"CREATE SINK {name} FROM t WITH ({target.options()})"))
        assert "other rows than its relation, 1 in all" in str(created["warnings"])
        target.put("1", None)
        target.put("2", {"id": 2, "v": "2", "added": "field"})
        target.put("3", {"v": "x", "id": 3})
        assert verdict(api, name) == ("different", 4)
        if name != "search":
            target.put("4", None)
            valkey.client.lpush(f"{target.kind}:4", "another type")
        assert verdict(api, f"{name} REPAIR")[0] == "repaired"
        assert verdict(api, name) == ("equal", 0)
    api.sql("DELETE FROM t WHERE id > 2; UPDATE t SET v = NULL WHERE id = 2; FLUSH")
    assert [values(target) for target in targets.values()] == 3 * [{"1": "1", "2": None}]
    assert valkey.client.get("other:1") == "kept"
    repair = "ALTER SINK hashes SUSPEND; DELETE FROM t; VERIFY SINK hashes REPAIR"
    assert "repair it again after RESUME" in str(result(api.run(repair))["warnings"])


def test_a_repair_leaves_the_documents_of_others(api, targets, index, valkey):
    api.sql("CREATE TABLE u (id INT PRIMARY KEY, v STRING); INSERT INTO u VALUES (3, '3')")
    for name, target in targets.items():
        api.sql(f"CREATE SINK {name} FROM t WITH ({target.options()})")
        target.put("own", {"id": 8, "v": "8"})
        target.put("foreign", {"id": 9, "owner": "ada"})
        assert verdict(api, f"{name} REPAIR") == ("different", 1)
        assert target.documents().keys() == {"1", "2", "foreign"}
        assert verdict(api, f"{name} REPAIR DELETE EXTRA ROWS") == ("repaired", 1)

    index.server.call("PUT", f"{index.name}/_alias/{index.name}-alias")
    for name, options in {
        "search": index.options().replace(index.name, f"{index.name}-alias"),
        "hashes": targets["hashes"].options(f"{valkey.url}/0").replace("hash:", "hash:u:"),
    }.items():
        api.sql(f"CREATE SINK {name}_too FROM u WITH ({options})")
        [_, outcome, _, _, detail], *_ = api.sql(f"VERIFY SINK {name} REPAIR")
        assert outcome == "different" and f"left 1 extra row, because sink '{name}_too'" in detail
        assert verdict(api, f"{name}_too")[0] == ("equal" if name == "hashes" else "different")
        assert len(targets[name].documents()) == 3

    strings = targets["strings"]
    api.sql(f"CREATE SINK apart FROM u WITH ({strings.options(f'{valkey.url}/1')})")
    strings.put("own", {"id": 8, "v": "8"})
    assert verdict(api, "strings REPAIR") == ("repaired", 1)


def test_refused_documents_are_dead_letters_but_higher_versions_are_not(api, index):
    index.server.call("PUT", index.name, json={"mappings": {"properties": {"v": {"type": "long"}}}})
    create = f"CREATE OR REPLACE SINK s FROM t {FRESH} WITH ({index.options()}"
    api.sql(f"{create}); INSERT INTO t VALUES (3, 'three'), (4, '4')")
    await_status(api, "was refused: mapper_parsing_exception")
    api.sql(f"{DEAD}; {create}, 'sink.dead-letter.table' = 'dead')")
    wait_until("the sink runs", lambda: sink(api)["state"] == "running")
    index.put("1", {"id": 1, "v": "0"}, version=2**62)
    index.put("2", None, version=2**62)
    api.sql("UPDATE t SET v = '5'; FLUSH")
    await_status(api, "higher version")
    assert values(index) == {"1": "0", "3": "5", "4": "5"}
    assert verdict(api, "s REPAIR") == ("repaired", 3)
    api.sql("UPDATE t SET v = '6'; DELETE FROM t WHERE id > 1; FLUSH")
    assert values(index) == {"1": "6"}
    assert api.sql("SELECT DISTINCT payload FROM dead") == [['{"id":3,"v":"three"}']]


def test_a_login_over_tls_a_busy_server_and_late_requests(api, index, certificate):
    with closing(Proxy(index.server, certificate)) as proxy:
        login = "'connection.path-prefix' = '/search', 'username' = 'ada', 'password' = "
        hosts = f"https://127.0.0.1:{free_ports(1)[0]};{proxy.url}"
        create = f"CREATE SINK s FROM t {FRESH} WITH ({index.options(hosts)}, {login}"
        trust = f"'sslrootcert' = '{certificate}'"
        assert "certificate" in api.run(f"{create}'open sesame')").json()["error"]["message"]
        assert "401" in api.run(f"{create}'wrong', {trust})").json()["error"]["message"]
        api.sql(f"{create}'open sesame', {trust})")
        statuses = itertools.cycle([429, 503, 200])

        def overloaded(body):
            """Writes only the first document of every third request."""
            lines = body.splitlines(keepends=True)
            if (status := 413 if len(lines) > 6 else next(statuses)) != 200:
                return status, {}
            answer = index.server.call("POST", f"{index.name}/_bulk", data=b"".join(lines[:2]))
            busy = {"index": {"status": 429, "error": {"type": "rejected_execution_exception"}}}
            return 200, {"items": answer["items"] + [busy] * (len(lines) // 2 - 1)}

        proxy.fault = overloaded
        api.sql("INSERT INTO t SELECT n, 'x' FROM generate_series(3, 6) AS g(n); FLUSH")
        assert len(index.documents()) == 6
        proxy.fault = lambda _: None
        api.sql("DELETE FROM t WHERE id > 1; UPDATE t SET v = 'last'; FLUSH")
    for body in reversed(proxy.bulks):
        index.server.call("POST", f"{index.name}/_bulk", data=body)
    assert values(index) == {"1": "last"}


def test_redis_checks_the_login_and_the_generation(api, certificate, tmp_path):
    (port,) = free_ports(1)
    flags = f"""--tls-port {port} --tls-auth-clients no
        --tls-cert-file {certificate} --tls-key-file {certificate}"""
    with closing(Valkey(tmp_path, *flags.split())) as valkey:
        keys = Keys(valkey, "hash")
        valkey.client.execute_command("ACL SETUSER ada on >sesame ~* +@all")
        create = f"""CREATE SINK s FROM t {FRESH} WITH ({keys.options(f"rediss://127.0.0.1:{port}")},
            'sslrootcert' = '{certificate}', 'username' = 'ada', 'password' = """
        assert "WRONGPASS" in api.run(f"{create}'wrong')").json()["error"]["message"]
        api.sql(f"{create}'sesame')")
        valkey.client.hset("rainstorm:generations:hash:", "0", 2**52)
        api.sql("UPDATE t SET v = 'new' WHERE id = 1")
        wait_until("it is fenced", lambda: "a newer writer" in str(sink(api)["error"]))
        assert values(keys) == {"1": "1", "2": "2"}
        valkey.client.hset("rainstorm:generations:hash:", "0", 0)
        wait_until("it continues", lambda: values(keys)["1"] == "new")
        valkey.client.flushall()
        api.sql("UPDATE t SET v = 'last' WHERE id = 1")
        await_status(api, "written to its table again")
        assert verdict(api, "s") == ("equal", 0)
        assert values(keys) == {"1": "last", "2": "2"}


def test_a_job_appends_rows_without_a_key(rainstorm, index):
    rainstorm.sql(f"""CREATE TEMPORARY TABLE log (v STRING) WITH ({index.options()});
        INSERT INTO log VALUES ('a'), ('a'), ('b')""")
    assert sorted(values(index).values()) == ["a", "a", "b"]


def test_the_examples_of_the_manual(api, index, valkey):
    [(script, document)] = examples("connectors/opensearch.md")
    api.sql(script.replace("http://localhost:9200", index.server.url))
    assert index.server.call("GET", "products/_source/1") == json.loads(document)
    [(script, _)] = examples("connectors/redis.md")
    api.sql(script.replace("redis://localhost:6379", valkey.url))
    assert valkey.client.hget("spent:ada", "total") == "7"

    api.sql("CREATE USER ada PASSWORD 'a long password' ROLE writer")
    ada = Api(api.url, ("ada", "a long password"))
    for target in (index, Keys(valkey, "hash")):
        assert ada.run(f"CREATE SINK s FROM t WITH ({target.options()})").status_code == 403


@pytest.mark.long
def test_after_faults_each_target_equals_the_view(rainstorm, targets, valkey):
    database = Database(rainstorm, workers=2)

    def write(has_ended):
        """Most keys are changed only for a short time, so a later write hides no fault."""
        generator = random.Random(SEED)
        with closing(Session(database)) as session:
            for step in itertools.takewhile(lambda _: not has_ended.wait(0.1), itertools.count()):
                *written, deleted = generator.sample(range(step // 2, step // 2 + 12), 4)
                rows = ", ".join(f"({key}, '{step}')" for key in written)
                session.attempt(f"""DELETE FROM t WHERE id = {deleted};
                    INSERT INTO t VALUES {rows} ON CONFLICT (id) DO UPDATE SET v = excluded.v""")

    with closing(Session(database)) as session:

        def await_changes():
            before = values(targets["search"])
            wait_until("changes arrive", lambda: values(targets["search"]) != before)

        session.insist(TABLE)
        session.insist("""CREATE MATERIALIZED VIEW pairs AS
            SELECT a.id, MAX(a.v || b.v) AS v FROM t a JOIN t b ON b.id = a.id + 1 GROUP BY a.id""")
        for name, target in targets.items():
            options = f"{target.options()}, 'sink.parallelism' = '{1 if name == 'hashes' else 2}'"
            session.insist(f"CREATE SINK {name} FROM pairs WITH ({options})")
        with running(write):
            more = [("kill Redis", valkey.restart)]
            Faults(database, SEED).inject(fault_count("DOCUMENT_FAULTS"), await_changes, more)
        session.insist("FLUSH")
        expected = {str(key): value for key, value in session.insist("SELECT * FROM pairs")}
        print(len(expected), "rows")
        for name, target in targets.items():
            assert values(target) == expected, name
            assert session.insist(f"VERIFY SINK {name}")[0][1] == "equal"
