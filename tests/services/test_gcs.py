"""Google Cloud Storage, against a model of the tokens and generations of its XML API."""

import hashlib
import itertools
import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, unquote

import pytest
from joserfc import jwt
from joserfc.jwk import RSAKey
from seaweedfs import isolated

GENERATIONS = itertools.count(1000)
MATCH = "x-goog-if-generation-match"


class Bucket(BaseHTTPRequestHandler):
    def serve(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.requests.append(self.headers)
        status, headers, content = self.answer(body)
        self.send_response_only(status)
        for name, value in {**headers, "content-length": len(content)}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    def answer(self, body):
        objects, (path, _, query) = self.server.objects, self.path.partition("?")
        if query:
            return 200, {}, self.listing(dict(parse_qsl(query))).encode()
        key = unquote(path).removeprefix("/shop/")
        headers, content = objects.get(key, ({}, b""))
        if self.headers[MATCH] not in (None, headers.get("x-goog-generation", "0")):
            return 412, {}, b""
        if source := self.headers["x-goog-copy-source"]:
            _, body = objects.get(unquote(source).removeprefix("shop/"), (None, None))
        if self.command == "PUT" and body is not None:
            headers = {
                "etag": f'"{hashlib.md5(body).hexdigest()}"',
                "last-modified": "Mon, 01 Jan 2024 00:00:00 GMT",
                "x-goog-generation": str(next(GENERATIONS)),
            }
            objects[key] = headers, body
            return 200, headers, b""
        if not headers or source:
            return 404, {}, b""
        if self.command == "DELETE":
            del objects[key]
            return 204, {}, b""
        if span := self.headers["range"]:
            first, last = span.removeprefix("bytes=").split("-")
            last = min(int(last or len(content)), len(content) - 1)
            headers = {**headers, "content-range": f"bytes {first}-{last}/{len(content)}"}
            return 206, headers, content[int(first) : last + 1]
        return 200, headers, content

    def listing(self, query):
        prefix, entries = query.get("prefix", ""), set()
        for key, (headers, content) in self.server.objects.items():
            if not key.startswith(prefix):
                continue
            if "delimiter" in query and (end := key.find("/", len(prefix)) + 1):
                entries.add(f"<CommonPrefixes><Prefix>{key[:end]}</Prefix></CommonPrefixes>")
            else:
                entries.add(f"""<Contents><Key>{key}</Key><Size>{len(content)}</Size>
                    <LastModified>2024-01-01T00:00:00Z</LastModified>
                    <ETag>{headers["etag"]}</ETag></Contents>""")
        return f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>"

    do_GET = do_HEAD = do_PUT = do_DELETE = serve


@pytest.fixture
def service(rainstorm):
    with HTTPServer(("127.0.0.1", 0), Bucket) as server:
        server.objects, server.requests = {}, []
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        endpoint = f"http://127.0.0.1:{server.server_port}"
        rainstorm.environment = isolated(rainstorm.environment, endpoint) | {
            "STORAGE_EMULATOR_HOST": endpoint,
            "GOOGLE_APPLICATION_CREDENTIALS": "",
            "GOOGLE_OAUTH_ACCESS_TOKEN": "static",
        }
        yield server
        server.shutdown()


def table(options=""):
    return f"""CREATE TEMPORARY TABLE t (id BIGINT) WITH (
      'connector' = 'filesystem', 'path' = 'gs://shop/t', 'format' = 'csv' {options});"""


def test_commits_and_checkpoints_are_conditional_on_generations(rainstorm, service):
    checkpoints = "SET 'execution.checkpointing.dir' = 'gs://shop/checkpoints';"
    rainstorm.sql(checkpoints + table() + "INSERT INTO t VALUES (1)")
    assert rainstorm.sql(table() + "SELECT id FROM t") == [{"id": 1}]
    assert {request["authorization"] for request in service.requests} == {"Bearer static"}
    assert any(int(request.get(MATCH, 0)) >= 1000 for request in service.requests)


def test_a_service_account_signs_its_own_token(rainstorm, service):
    key = RSAKey.generate_key(2048)
    account = {
        "client_email": "job@example.com",
        "private_key_id": "1",
        "private_key": key.as_pem(private=True).decode(),
    }
    options = f", 'gcs.service-account-key' = '{json.dumps(account)}'"
    rainstorm.sql(table(options) + "INSERT INTO t VALUES (1)")
    for request in service.requests:
        token = request["authorization"].removeprefix("Bearer ")
        assert jwt.decode(token, key).claims["iss"] == "job@example.com"
    assert service.objects


def test_a_checkpoint_directory_without_credentials_has_no_effect(rainstorm, service):
    for name in ["GOOGLE_APPLICATION_CREDENTIALS", "GOOGLE_OAUTH_ACCESS_TOKEN"]:
        del rainstorm.environment[name]
    script = """SET 'execution.checkpointing.dir' = 'gs://shop/checkpoints';
      CREATE TEMPORARY TABLE b (id INT) WITH ('connector' = 'blackhole');
      INSERT INTO b VALUES (1)"""
    result = rainstorm.attempt("sql", "-c", script)
    assert result.returncode == 0
    assert "checkpoints are stored in SDFS" in result.stderr
    assert not service.requests
