"""S3 with policies, odd keys, slow links, expiring tokens, encryption and Object Lock."""

import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from host import TIMEOUT_SECONDS, wait_until
from memory_s3 import MemoryS3, RefusalError
from seaweedfs import KEYS, isolated

IDS = "SELECT id FROM t ORDER BY id"
BATCH = "SET 'execution.runtime-mode' = 'batch';"
FILES = {"lake/t/1.csv": b"1\n", "lake/t/p/2.csv": b"2\n"}
CHECKPOINTS = """SET 'execution.checkpointing.dir' = 's3://shop/lake/checkpoints';
    SET 'execution.checkpointing.interval' = '200 ms'; SET 'restart-strategy.type' = 'none';"""
WRITE_TWO_ROWS = """CREATE TEMPORARY TABLE numbers (id BIGINT) WITH (
      'connector' = 'datagen', 'rows-per-second' = '2', 'fields.id.kind' = 'sequence',
      'fields.id.start' = '1', 'fields.id.end' = '2');
    INSERT INTO t SELECT id FROM numbers;"""


@pytest.fixture(autouse=True)
def service(rainstorm):
    """The program's environment has static keys, and the service as its endpoint."""
    with closing(MemoryS3()) as service:
        rainstorm.environment = isolated(rainstorm.environment, service.endpoint) | KEYS
        yield service
        rainstorm.close()


def table(options="", path="lake/t", name="t"):
    return f"""CREATE TEMPORARY TABLE {name} (id BIGINT) WITH (
      'connector' = 'filesystem', 'path' = 's3://shop/{path}', 'format' = 'csv' {options});"""


def ids(rainstorm, definitions):
    return [row["id"] for row in rainstorm.sql(definitions + IDS)]


def test_keys_for_one_prefix_read_overwrite_and_compact(rainstorm, service):
    service.prefixes = ("lake/t/",)
    service.objects |= FILES
    for path in ("lake/t", "lake/t/", "lake/t/**/*.csv"):
        assert ids(rainstorm, table(path=path)) == [1, 2]
    changes = """COPY (SELECT id FROM t) TO 's3://shop/lake/t/_copy.csv';
        INSERT OVERWRITE t VALUES (3); INSERT INTO t VALUES (4); ALTER TABLE t COMPACT;"""
    rainstorm.sql(table() + changes)
    assert ids(rainstorm, table()) == [3, 4]
    assert "was denied" in rainstorm.error(table(path="lake/other") + IDS)


def test_keys_for_prefixes_watch_checkpoint_and_back_up(rainstorm, service):
    service.prefixes = ("lake/t/", "lake/out/", "lake/checkpoints/", "lake/backups/")
    rainstorm.start_cluster()
    tables = table(", 'source.monitor-interval' = '100 ms'") + table(path="lake/out", name="o")
    rainstorm.submit("job", f"{CHECKPOINTS} {tables} INSERT INTO o SELECT id FROM t;")
    service.objects |= FILES | {"lake/t": b"", "lake/t//3.csv": b"3\n"}
    out = table(", 'source.allow-empty' = 'true'", "lake/out")
    wait_until("the job has copied the files", lambda: ids(rainstorm, out) == [1, 2])
    rainstorm.run("savepoint", "job")
    rainstorm.run("backup", "s3://shop/lake/backups")
    rainstorm.run("backup", "verify", "s3://shop/lake/backups")
    rainstorm.run("cancel", "job")
    rainstorm.run("jobs", "remove", "job")
    assert not [key for key in service.objects if key.startswith("lake/checkpoints/")]


def test_keys_for_one_prefix_copy_files_beside_a_marker(rainstorm, service):
    service.prefixes = ("lake/t/",)
    service.objects["lake/t/day"] = b""
    (rainstorm.directory / "a.csv").write_text("1\n")
    rainstorm.run("fs", "put", "a.csv", "s3://shop/lake/t/day/a.csv")
    assert service.objects["lake/t/day/a.csv"] == b"1\n"
    assert "a.csv" in rainstorm.run("fs", "ls", "s3://shop/lake/t/day")


def test_a_denied_file_is_not_taken_for_a_missing_one(rainstorm, service):
    def deny(call):
        if call.key == "lake/t/1.csv":
            raise RefusalError(403, "AccessDenied")

    service.objects |= FILES
    service.check = deny
    error = rainstorm.error(table() + IDS)
    assert "read 'lake/t/1.csv' in bucket 'shop' was denied (AccessDenied)" in error


def test_markers_and_hidden_odd_keys_change_nothing(rainstorm, service):
    markers = ["", "_$folder$", "/", "//", "/.", "/..", "/p", "/p_$folder$", "/p//", "/Icon\r"]
    service.objects |= {f"lake/t{marker}": b"" for marker in markers}
    service.objects |= FILES | {"lake/t/_logs//a": b"x", "lake/t//_SUCCESS": b"x"}
    result = rainstorm.attempt("sql", "--format", "csv", "-c", table() + IDS)
    assert (result.stdout.split(), "warning" in result.stderr) == (["id", "1", "2"], False)
    rainstorm.sql(table() + "INSERT INTO t VALUES (3); ALTER TABLE t COMPACT")
    assert ids(rainstorm, table()) == [1, 2, 3]


def test_the_marker_of_an_empty_partition_is_not_a_parquet_file(rainstorm, service):
    service.objects |= {"lake/t": b"", "lake/t/p=2": b"", "lake/t/_SUCCESS": b""}
    rainstorm.sql("COPY (SELECT 1 AS id) TO 's3://shop/lake/t/a.parquet'")
    t = table().replace("'csv'", "'parquet'")
    assert ids(rainstorm, t) == [1]
    assert ids(rainstorm, t + "INSERT INTO t VALUES (2);") == [1, 2]


def test_files_with_unusual_characters_are_read(rainstorm, service):
    names = ["a ", " b", "c+d", "e%2F", "f&<g>", "h#1", "i\\j", "k?", "\u2028", "\x85", "%2E%2E/m"]
    service.objects |= {f"lake/t/{name}": b"%d\n" % at for at, name in enumerate(names)}
    assert ids(rainstorm, table()) == list(range(len(names)))


@pytest.mark.variants
@pytest.mark.parametrize("mode", ["", BATCH])
def test_an_object_that_is_not_read_is_named(rainstorm, service, mode):
    odd = ["lake/t", "lake/t//a.csv", "lake/t/./b.csv", "lake/t/../c.csv", "lake/t/d\t.csv"]
    service.objects |= FILES | dict.fromkeys(odd, b"9\n")
    result = rainstorm.attempt("sql", "--format", "csv", "-c", mode + table() + IDS)
    assert result.stdout.split() == ["id", "1", "2"]
    for key in odd:
        assert f"s3://shop/{key}: it is not read".replace("\t", "\\t") in result.stderr


def test_a_slow_upload_continues_and_a_stalled_one_is_repeated(rainstorm, service):
    content = random.Random(1).randbytes(17 << 14)
    (rainstorm.directory / "slow").write_bytes(content)
    (rainstorm.directory / "stalled").write_bytes(b"x")
    attempts, repeated = Counter(), threading.Event()

    def stall_once(call):
        attempts[call.key] += call.is_upload
        if call.is_upload and call.key == "stalled":
            if attempts[call.key] == 1:
                repeated.wait(TIMEOUT_SECONDS)
            repeated.set()

    service.check, service.bytes_per_second = stall_once, 1 << 14
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda it: rainstorm.run("fs", "put", it, "s3://shop/"), ["slow", "stalled"]))
    assert service.objects == {"slow": content, "stalled": b"x"}
    assert (attempts["slow"], attempts["stalled"]) == (1, 2)


@pytest.mark.variants
@pytest.mark.parametrize("refusal", [(400, "Throttling"), (403, "SlowDown"), (400, "ExpiredToken")])
def test_throttling_and_expiry_are_retried_whatever_their_status(rainstorm, service, refusal):
    attempts = Counter()

    def refuse_twice(call):
        attempts[call.method] += 1
        if attempts[call.method] <= 2:
            raise RefusalError(*refusal)

    service.check = refuse_twice
    rainstorm.sql(table() + "INSERT INTO t VALUES (1)")
    assert ids(rainstorm, table()) == [1]


def test_an_expired_token_is_replaced_by_the_changed_secret(rainstorm, service):
    token = rainstorm.directory / "token"
    token.write_text("old")

    def expire(call):
        if call.headers["x-amz-security-token"] == "old":
            token.write_text("new")
            raise RefusalError(400, "ExpiredToken")

    service.objects |= FILES
    service.check = expire
    keys = ", 's3.access-key' = 'a', 's3.secret-key' = 'b'"
    assert ids(rainstorm, table(keys + f", 's3.session-token' = '{{{{file:{token}}}}}'")) == [1, 2]


def test_anonymous_requests_have_no_credentials(rainstorm, service):
    t = table(", 's3.anonymous' = 'true'")
    rainstorm.sql(f"{CHECKPOINTS} SET 's3.anonymous' = 'true'; {t} {WRITE_TWO_ROWS}")
    assert ids(rainstorm, t) == [1, 2]
    assert not [call for call in service.calls if "authorization" in call.headers]


def test_every_write_names_its_kms_key_and_has_a_checksum(rainstorm, service):
    options = ["'s3.sse.kms.key-id' = 'alias/k'", "'s3.checksum-algorithm' = 'sha256'"]
    settings = "".join(f"SET {option};" for option in options)
    rainstorm.sql(CHECKPOINTS + settings + table(", " + ", ".join(options)) + WRITE_TWO_ROWS)
    writes = [call for call in service.calls if call.method == "PUT"]
    assert {call.key.split("/")[1] for call in writes} == {"t", "checkpoints"}
    for call in writes:
        assert call.headers["x-amz-server-side-encryption"] == "aws:kms"
        assert call.headers["x-amz-server-side-encryption-aws-kms-key-id"] == "alias/k"
        assert ("x-amz-checksum-sha256" in call.headers) == call.is_upload


def test_checksums_are_sent_if_object_lock_requires_them(rainstorm, service):
    def require_checksum(call):
        if call.is_upload and "x-amz-checksum-sha256" not in call.headers:
            raise RefusalError(400, "InvalidRequest")

    service.check = require_checksum
    rainstorm.sql(table() + "INSERT INTO t VALUES (1)")
    assert ids(rainstorm, table()) == [1]
    content = random.Random(1).randbytes(9 << 20)
    (rainstorm.directory / "large").write_bytes(content)
    rainstorm.run("fs", "put", "large", "s3://shop/large")
    assert service.objects["large"] == content
