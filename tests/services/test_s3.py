"""Tables, `fs` and checkpoints on S3, through a proxy that injects faults."""

import io
import itertools
import random
import threading
from collections import Counter
from urllib.parse import unquote

import pyarrow
import pytest
from host import TIMEOUT_SECONDS, wait_until
from program import Rainstorm
from pyarrow import parquet
from seaweedfs import ACCESS_KEY, KEYS, READER_KEY, SECRET_KEY, Proxy, isolated

TOTALS = "SELECT COUNT(*) AS n, COUNT(DISTINCT id) AS ids, MAX(id) AS top FROM t"


@pytest.fixture
def bucket(s3):
    return s3.bucket()


@pytest.fixture(autouse=True)
def proxy(s3, rainstorm):
    """The program's environment has static keys, and the proxy as its endpoint."""
    proxy = Proxy(s3)
    rainstorm.environment = isolated(rainstorm.environment, proxy.endpoint) | KEYS
    yield proxy
    rainstorm.close()
    proxy.close()


@pytest.fixture
def other(rainstorm, proxy, tmp_path_factory):
    """A second installation, with nothing in its data directory."""
    program = Rainstorm(rainstorm.binary, tmp_path_factory.mktemp("other"))
    program.environment = isolated(program.environment, proxy.endpoint) | KEYS
    yield program
    program.close()


def table(path, options="", file_format="parquet"):
    return f"""CREATE TEMPORARY TABLE t (id BIGINT) WITH (
      'connector' = 'filesystem', 'path' = '{path}', 'format' = '{file_format}' {options});"""


def numbers(last, rate=1_000_000):
    return f"""SET 'execution.checkpointing.interval' = '200 ms';
    CREATE TEMPORARY TABLE numbers (id BIGINT) WITH (
      'connector' = 'datagen', 'rows-per-second' = '{rate}', 'fields.id.kind' = 'sequence',
      'fields.id.start' = '1', 'fields.id.end' = '{last}');"""


def exactly(count):
    return [{"n": count, "ids": count, "top": count}]


def without_keys(program):
    program.environment = {k: v for k, v in program.environment.items() if k not in KEYS}


def first_attempts(fault):
    """Fails every other attempt of each request, starting with the first."""
    attempts = Counter()

    def decide(request):
        key = (request.method, request.path)
        attempts[key] += 1
        return fault if attempts[key] % 2 else None

    return decide


# It comes first, because a new SeaweedFS makes the writes to a second bucket wait just as long.
def test_a_request_that_hangs_is_repeated(rainstorm, proxy, bucket):
    count, repeated = itertools.count(), threading.Event()

    def hang_once(_):
        if next(count) == 0:
            repeated.wait(TIMEOUT_SECONDS)
        repeated.set()

    proxy.fault = hang_once
    assert "no such file" in rainstorm.attempt("fs", "ls", f"s3://{bucket}/none").stderr
    assert proxy.requests[0].path == proxy.requests[1].path


@pytest.mark.variants
@pytest.mark.parametrize("file_format", ["parquet", "csv"])
def test_a_table_is_written_overwritten_and_read(rainstorm, bucket, file_format):
    t = table(f"s3://{bucket}/a b/t", file_format=file_format)
    rainstorm.sql(f"{t} INSERT INTO t VALUES (7); INSERT OVERWRITE t VALUES (1), (2);")
    rainstorm.sql(f"{t} INSERT INTO t VALUES (3);")
    assert rainstorm.sql(t.replace("s3:", "s3a:") + TOTALS) == exactly(3)
    assert rainstorm.sql(f"SET 'execution.runtime-mode' = 'batch'; {t} {TOTALS}") == exactly(3)


def test_keys_come_from_options_and_secrets_and_are_not_shown(rainstorm, s3, proxy, bucket):
    without_keys(rainstorm)
    options = f""", 's3.endpoint' = '{s3.endpoint}', 's3.path.style.access' = 'true',
        's3.access-key' = '{ACCESS_KEY}', 's3.secret-key' = '{SECRET_KEY}'"""
    t = table(f"s3://{bucket}/t", options)
    assert SECRET_KEY not in str(
        rainstorm.sql(f"{t} INSERT INTO t VALUES (1); SHOW CREATE TABLE t")
    )
    rainstorm.sql(f"CREATE SECRET key AS '{SECRET_KEY}'")
    assert rainstorm.sql(t.replace(SECRET_KEY, "{{secret:key}}") + TOTALS) == exactly(1)
    assert proxy.requests == []


def test_without_keys_no_request_is_made(rainstorm, proxy, bucket):
    without_keys(rainstorm)
    # A request to any other host would also end at the proxy.
    rainstorm.environment["ALL_PROXY"] = proxy.endpoint
    assert "there are no credentials" in rainstorm.error(table(f"s3://{bucket}/t") + TOTALS)
    assert proxy.requests == []


def test_a_missing_bucket_is_named_and_not_created(rainstorm, s3):
    for statement in (TOTALS, "INSERT INTO t VALUES (1)"):
        error = rainstorm.error(table("s3://missing/t") + statement)
        assert "in bucket 'missing' failed: the bucket does not exist" in error
    assert b"missing" not in s3.request("GET", "")


def test_a_denied_request_names_the_bucket_and_the_action(rainstorm, bucket):
    rainstorm.environment["AWS_ACCESS_KEY_ID"] = READER_KEY
    error = rainstorm.error(table(f"s3://{bucket}/t") + "INSERT INTO t VALUES (1)")
    assert "the request to write 't/" in error
    assert f"in bucket '{bucket}' was denied" in error


@pytest.mark.variants
@pytest.mark.parametrize("header", ["if-none-match", "if-match"])
@pytest.mark.parametrize("response", ["unconditional", "unsupported"])
def test_a_store_without_conditions_is_refused(rainstorm, s3, proxy, bucket, header, response):
    proxy.fault = lambda request: response if header in request.headers else None
    error = rainstorm.error(table(f"s3://{bucket}/t") + "INSERT INTO t VALUES (1)")
    assert f"bucket '{bucket}' does not support conditional writes" in error
    assert s3.keys(bucket) == []
    assert all("_probe-" in it.path for it in proxy.requests if it.method == "PUT")


@pytest.mark.parametrize("fault", ["throttle", "drop", "cut"])
def test_failed_requests_lose_and_double_nothing(rainstorm, proxy, bucket, fault):
    proxy.fault = first_attempts(fault)
    t = table(f"s3://{bucket}/t")
    checkpoints = f"SET 'execution.checkpointing.dir' = 's3://{bucket}/checkpoints';"
    rainstorm.sql(
        f"""SET 'restart-strategy.type' = 'none'; {checkpoints} {t} {numbers(1000, 1000)}
        INSERT INTO t SELECT id FROM numbers"""
    )
    assert rainstorm.sql(t + TOTALS) == exactly(1000)


def test_directory_markers_are_not_files(rainstorm, s3, bucket):
    rainstorm.sql(table(f"s3://{bucket}/in") + "INSERT INTO t VALUES (1)")
    (name,) = (key for key in s3.keys(bucket) if key.endswith(".parquet"))
    s3.request("PUT", f"{bucket}/t/empty/")
    s3.request("PUT", f"{bucket}/t/a.parquet", s3.request("GET", f"{bucket}/{name}"))
    assert rainstorm.sql(table(f"s3://{bucket}/t") + TOTALS) == exactly(1)


def test_a_scan_opens_several_files_at_once(rainstorm, s3, proxy, bucket):
    for number in range(20):
        file = io.BytesIO()
        ids = pyarrow.table({"id": range(number * 100 + 1, number * 100 + 101)})
        parquet.write_table(ids, file, row_group_size=30)
        s3.request("PUT", f"{bucket}/t/{number}.parquet", file.getvalue())
    count, together = itertools.count(), threading.Barrier(8, timeout=10)

    def await_others(request):
        if request.path.endswith(".parquet") and next(count) < together.parties:
            together.wait()

    proxy.fault = await_others
    assert rainstorm.sql(table(f"s3://{bucket}/t") + TOTALS) == exactly(2000)
    assert not together.broken
    query = f"SELECT COUNT(*) AS n FROM 's3://{bucket}/t/*.parquet' WHERE id > 1950"
    assert rainstorm.sql(query) == [{"n": 50}]


def test_fs_transfers_a_large_file_in_parts_although_responses_are_lost(rainstorm, proxy, bucket):
    content = random.Random(1).randbytes(9 << 20)
    (rainstorm.directory / "large").write_bytes(content)
    (rainstorm.directory / "small").write_bytes(b"small")
    proxy.fault = first_attempts("drop")
    rainstorm.run("fs", "put", "large", f"s3://{bucket}/in/")
    assert any("partNumber=2" in request.path for request in proxy.requests)
    create = ("fs", "put", "--create", "small", f"s3://{bucket}/in/small")
    rainstorm.run(*create)
    assert "already exists" in rainstorm.attempt(*create).stderr
    proxy.fault = first_attempts("cut")
    rainstorm.run("fs", "get", "-r", f"s3://{bucket}/in", "copy")
    assert (rainstorm.directory / "copy" / "large").read_bytes() == content
    assert (rainstorm.directory / "copy" / "small").read_bytes() == b"small"
    missing = rainstorm.attempt("fs", "get", f"s3://{bucket}/none").stderr
    assert f"file s3://{bucket}/none does not exist" in missing


def stateful_job(bucket, last):
    """Writes each number once, although it sees each twice, half the input apart."""
    keys = ", 's3.access-key' = '{{secret:id}}', 's3.secret-key' = '{{secret:key}}'"
    return f"""SET 'execution.checkpointing.dir' = 's3://{bucket}/checkpoints';
    SET 's3.access-key' = '{{{{secret:id}}}}'; SET 's3.secret-key' = '{{{{secret:key}}}}';
    {table(f"s3://{bucket}/t", keys)}
    {numbers(2 * last, last // 3)}
    INSERT INTO t SELECT DISTINCT MOD(id, {last}) + 1 FROM numbers;"""


def start_with_secrets(program):
    without_keys(program)
    program.start_cluster()
    program.sql(f"CREATE SECRET id AS '{ACCESS_KEY}'; CREATE SECRET key AS '{SECRET_KEY}';")


def commits(s3, bucket):
    return sum(key.startswith("t/_commits/0") for key in s3.keys(bucket))


def totals(program, bucket):
    program.close()
    program.environment |= KEYS
    del program.environment["RAINSTORM_MASTER"]
    return program.sql(table(f"s3://{bucket}/t") + TOTALS)


def test_a_job_is_restored_on_an_empty_cluster(rainstorm, other, s3, bucket):
    job = stateful_job(bucket, 3000)
    start_with_secrets(rainstorm)
    # The first cluster is in a later term than the second will be.
    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    rainstorm.submit("job", job)
    wait_until("the job has committed", lambda: commits(s3, bucket) >= 3)
    rainstorm.close()

    start_with_secrets(other)
    with pytest.raises(RuntimeError, match="resume from it with --restore"):
        other.submit("job", job)
    other.submit("job", job, "--restore")
    assert other.wait_for_state("job", "finished", "failed")["state"] == "finished"

    rainstorm.start_node("m1")
    wait_until("it is suspended", lambda: "another cluster" in str(rainstorm.job("job")))
    for key in s3.keys(bucket):
        assert SECRET_KEY.encode() not in s3.request("GET", f"{bucket}/{key}")
    other.run("jobs", "remove", "job")
    assert not [key for key in s3.keys(bucket) if key.startswith("checkpoints/")]
    assert totals(other, bucket) == exactly(3000)


def test_a_savepoint_starts_a_job_on_an_empty_cluster(rainstorm, other, s3, bucket):
    job = stateful_job(bucket, 3000)
    start_with_secrets(rainstorm)
    rainstorm.submit("job", job)
    wait_until("the job has committed", lambda: commits(s3, bucket) >= 2)
    (path,) = (it for it in rainstorm.run("savepoint", "job").split() if it.startswith("s3://"))
    rainstorm.close()
    start_with_secrets(other)
    other.submit("job", job, "--from", path)
    assert other.wait_for_state("job", "finished", "failed")["state"] == "finished"
    other.run("savepoint", "--remove", path)
    assert totals(other, bucket) == exactly(3000)


def test_a_key_is_refused_as_a_plain_setting(rainstorm):
    error = rainstorm.error(f"SET 's3.secret-key' = '{SECRET_KEY}';")
    assert "takes a reference" in error
    assert SECRET_KEY not in error


def source_of(request):
    return unquote(request.headers.get("x-amz-copy-source", ""))


def test_a_master_is_killed_during_commits_and_compaction(rainstorm, proxy, bucket):
    t = table(f"s3://{bucket}/t", ", 'compaction.grace-period' = '1 s'")
    rainstorm.start_cluster()
    rainstorm.submit(
        "job",
        f"""SET 'execution.checkpointing.dir' = 's3://{bucket}/checkpoints';
        SET 'parallelism.default' = '1';
        {t} {numbers(10**9, 1000)} INSERT INTO t SELECT id FROM numbers;""",
    )
    moments = {
        "a staged file is moved": lambda it: "/_staging/" in source_of(it),
        "a commit is written": lambda it: it.method == "PUT" and "/_commits/0" in it.path,
        "a checkpoint commits": lambda it: it.method == "PUT" and it.path.endswith("/head"),
        "a compaction writes": lambda it: it.method == "PUT" and "/_provenance/" in it.path,
        "a replaced file is moved": lambda it: "/t/part-" in source_of(it),
    }
    for description, matches in moments.items():
        killed = threading.Event()

        def kill(request, matches=matches, killed=killed):
            if matches(request) and not killed.is_set():
                rainstorm.nodes["m1"].kill()
                killed.set()

        proxy.fault = kill
        wait_until(description, killed.is_set)
        rainstorm.kill_node("m1")
        rainstorm.start_node("m1")
    proxy.requests.clear()
    is_commit = moments["a commit is written"]
    wait_until("the job commits again", lambda: sum(map(is_commit, proxy.requests[:])) >= 5)
    rainstorm.run("cancel", "job")
    rows = rainstorm.sql(t + TOTALS)
    assert rows == exactly(rows[0]["top"])


def test_a_table_is_maintained_and_exported(rainstorm, bucket):
    t = f"""CREATE TEMPORARY TABLE t (id BIGINT, p STRING) PARTITIONED BY (p) WITH (
      'connector' = 'filesystem', 'path' = 's3://{bucket}/t', 'format' = 'parquet');"""
    rainstorm.sql(
        f"""{t} INSERT INTO t VALUES (1, 'a:ü'), (9, 'b'); INSERT INTO t VALUES (2, 'a:ü');
        ALTER TABLE t COMPACT; ALTER TABLE t DROP PARTITION (p = 'b');
        COPY (SELECT id FROM t) TO 's3://{bucket}/out.csv';"""
    )
    assert rainstorm.sql(t + TOTALS) == exactly(2)
    assert rainstorm.sql(TOTALS.replace("FROM t", f"FROM 's3://{bucket}/out.csv'")) == exactly(2)
