"""Tables, checkpoints, backups and files on Azure Blob Storage, against Azurite."""

import random
from contextlib import closing

import pytest
from azurite import ACCOUNT, KEY, Azurite, sas
from host import wait_until
from seaweedfs import Proxy, isolated

HOST = f"{ACCOUNT}.dfs.core.windows.net"
IDS = "SELECT id FROM t ORDER BY id"
EXPIRED = sas(expiry="2020-01-01T00:00:00Z")


@pytest.fixture
def azure(shared):
    return shared.get("azure", lambda directory: closing(Azurite(directory)))


@pytest.fixture(autouse=True)
def proxy(rainstorm, azure):
    """The program's environment has the account's key, and the proxy as its endpoint."""
    with closing(Proxy(azure)) as proxy:
        inherited = isolated(rainstorm.environment, proxy.endpoint).items()
        rainstorm.environment = {
            **{name: value for name, value in inherited if not name.startswith("AZURE_")},
            "AZURE_STORAGE_ENDPOINT": f"{proxy.endpoint}/{ACCOUNT}",
            "AZURE_STORAGE_ACCOUNT": ACCOUNT,
            "AZURE_STORAGE_KEY": KEY,
        }
        yield proxy
        rainstorm.close()


def table(url, options=""):
    return f"""CREATE TEMPORARY TABLE t (id BIGINT) WITH (
      'connector' = 'filesystem', 'path' = '{url}', 'format' = 'csv' {options});"""


def ids(rainstorm, script):
    return [row["id"] for row in rainstorm.sql(script)]


@pytest.mark.variants
@pytest.mark.parametrize("options", ["", f", 'azure.sas-token' = '?{sas()}'"], ids=["key", "sas"])
def test_a_table_is_written_overwritten_and_compacted(rainstorm, azure, options):
    name = azure.container()
    changes = """INSERT INTO t VALUES (1); INSERT OVERWRITE t VALUES (2);
        INSERT INTO t VALUES (3); ALTER TABLE t COMPACT;"""
    rainstorm.sql(table(f"abfss://{name}@{HOST}/a b+ü/t", options) + changes)
    assert ids(rainstorm, table(f"az://{name}/a b+ü/t", options) + IDS) == [2, 3]
    assert not [blob for blob in azure.names(name) if "_probe" in blob]


def test_every_scheme_reads_what_copy_has_written(rainstorm, azure):
    name = azure.container()
    rainstorm.sql(f"COPY (SELECT 7 AS id) TO 'az://{name}/a.parquet'")
    schemes = ("abfs", "abfss", "wasb", "wasbs")
    reads = [f"SELECT id FROM '{scheme}://{name}@{HOST}/*.parquet'" for scheme in schemes]
    assert ids(rainstorm, " UNION ALL ".join(reads)) == [7] * 4


def test_a_public_container_with_odd_names_is_read(rainstorm, azure, proxy):
    name = azure.container(public=True)
    for blob, content in {"t": b"", "t/p": b"", "t/p/1.csv": b"1\n", "t//2.csv": b"2\n"}.items():
        azure.request("PUT", f"{name}/{blob}", content)
    script = table(f"az://{name}/t", ", 'azure.anonymous' = 'true'") + IDS
    result = rainstorm.attempt("sql", "--format", "csv", "-c", script)
    assert result.stdout.split() == ["id", "1"], result.stderr
    assert f"az://{name}/t//2.csv: it is not read" in result.stderr
    assert not [request for request in proxy.requests if "authorization" in request.headers]


def test_lost_responses_neither_lose_nor_repeat_rows(rainstorm, azure, proxy):
    seen = set()

    def drop_once(request):
        is_new = (request.method, request.path) not in seen
        seen.add((request.method, request.path))
        return "drop" if is_new and request.method in ("PUT", "DELETE") else None

    proxy.fault = drop_once
    script = table(f"az://{azure.container()}/t") + "INSERT INTO t VALUES (1), (2);" + IDS
    assert ids(rainstorm, script) == [1, 2]


def test_errors_name_the_container_and_hide_the_credentials(rainstorm, azure):
    name, token = azure.container(), sas("rl")
    reader = table(f"az://{name}/t", f", 'azure.sas-token' = '{token}'")
    error = rainstorm.error(reader + "INSERT INTO t VALUES (1)")
    assert "to write 't/" in error and f"in container '{name}' was denied" in error
    assert "sig=" not in error
    assert "the container does not exist" in rainstorm.error(table("az://missing/t") + IDS)
    other = table(f"abfss://{name}@other.dfs.core.windows.net/t")
    assert "another account than 'other'" in rainstorm.error(other + IDS)
    keyed = table(f"az://{name}/t", f", 'azure.account-key' = '{KEY}'")
    shown = str(rainstorm.sql(keyed + "SHOW CREATE TABLE t"))
    assert "azure.account-key" in shown and KEY not in shown


def test_a_file_of_several_blocks_is_copied(rainstorm, azure):
    url, content = f"az://{azure.container()}/d", random.Random(1).randbytes(9 << 20)
    (rainstorm.directory / "large").write_bytes(content)
    rainstorm.run("fs", "put", "large", f"{url}/")
    assert "large" in rainstorm.run("fs", "ls", url)
    rainstorm.run("fs", "get", f"{url}/large", "copy")
    assert (rainstorm.directory / "copy").read_bytes() == content
    assert "exists" in rainstorm.attempt("fs", "put", "--create", "copy", f"{url}/large").stderr


def test_a_job_checkpoints_through_a_change_of_its_token(rainstorm, azure, proxy):
    name, old = azure.container(), sas(expiry="2099-01-01T00:00:00Z")
    root = f"abfss://{name}@{HOST}"
    rainstorm.start_cluster()
    rainstorm.sql(f"CREATE SECRET sas AS '{old}'; CREATE TABLE copied (id BIGINT)")
    secret = "'azure.sas-token' = '{{secret:sas}}'"
    script = f"""SET 'execution.checkpointing.dir' = '{root}/checkpoints'; SET {secret};
        SET 'execution.checkpointing.interval' = '500 ms'; SET 'restart-strategy.type' = 'none';
        {table(f"{root}/t", f", {secret}, 'source.monitor-interval' = '200 ms'")}
        INSERT INTO copied SELECT id FROM t;"""

    def add(number):
        azure.request("PUT", f"{name}/t/{number}.csv", b"%d\n" % number)
        query = "SELECT id FROM copied ORDER BY id"
        wait_until("the file is copied", lambda: number in ids(rainstorm, query))
        assert ids(rainstorm, query) == list(range(number + 1))

    def expire(request):
        request.path = request.path.replace(old, EXPIRED)

    rainstorm.submit("job", script)
    add(0)
    assert any(old in request.path for request in proxy.requests)
    rainstorm.sql(f"CREATE OR REPLACE SECRET sas AS '{sas()}'")
    proxy.fault = expire
    add(1)
    (savepoint,) = (word for word in rainstorm.run("savepoint", "job").split() if root in word)
    rainstorm.run("cancel", "job")
    rainstorm.submit("job", script, "--from", savepoint)
    add(2)
    rainstorm.run("cancel", "job")
    rainstorm.run("jobs", "remove", "job")
    assert not [blob for blob in azure.names(name) if blob.startswith("checkpoints/")]


def test_a_backup_is_restored(rainstorm, azure):
    url = f"az://{azure.container()}/saved"
    fill = "CREATE TABLE t (id BIGINT); INSERT INTO t VALUES (1)"
    rainstorm.run("sql", "--data", "old", "-c", fill)
    rainstorm.run("backup", url, "--data", "old")
    rainstorm.run("restore", url, "--data", "new")
    assert rainstorm.rows("sql", "--data", "new", "-c", IDS) == [{"id": 1}]


def test_an_iceberg_table_in_a_directory_takes_upserts(rainstorm, azure):
    name = azure.container()
    definition = f"""CREATE TEMPORARY TABLE t (k INT, id BIGINT, PRIMARY KEY (k) NOT ENFORCED)
      WITH ('connector' = 'iceberg', 'warehouse' = 'abfss://{name}@{HOST}/lake',
        'azure.sas-token' = '{sas()}');"""
    rainstorm.sql(definition + "INSERT INTO t VALUES (1, 1), (2, 2); INSERT INTO t VALUES (1, 3)")
    assert ids(rainstorm, definition + IDS) == [2, 3]
    assert "lake/default_database/t/metadata/version-hint.text" in azure.names(name)
