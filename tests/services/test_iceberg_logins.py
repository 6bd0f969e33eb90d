"""Logins to a REST catalog, and the credentials that it vends. A proxy checks them."""

import hashlib
import json
import re
import time
from urllib.parse import parse_qsl, quote

import pytest
from botocore.auth import S3SigV4Auth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from iceberg_proxy import Answer, json_answer, proxy, refusal
from iceberg_writer import COLUMNS, Writer
from seaweedfs import ACCESS_KEY, KEYS, READER_KEY, SECRET_KEY

UNAUTHORIZED = refusal(401, "NotAuthorizedException")
LIFETIME_SECONDS = 3


class Tokens(dict):
    """The time at which each token expires."""

    def issue(self):
        token = f"token-{time.time_ns()}"
        self[token] = time.time() + LIFETIME_SECONDS
        return token

    def accepts(self, token):
        return time.time() < self.get(token, 0)

    def outlive(self, writer):
        last = max(self.values())
        writer.wait("the tokens expire", lambda: time.time() > last)


def round_trip(table, options):
    return f"""CREATE TEMPORARY TABLE t (id BIGINT, v BIGINT) {table.options(options)};
        INSERT INTO t VALUES (1, 2); SELECT * FROM t"""


def check_login(rainstorm, table, options, secret):
    assert rainstorm.sql(round_trip(table, options))[-1] == {"id": 1, "v": 2}
    message = rainstorm.error(round_trip(table, options | {secret: "not-the-right-one"}))
    assert str(table) in message
    assert "401" in message
    assert "not-the-right-one" not in message
    assert table.rows() == [(1, 2)]


def test_a_token_and_headers_are_sent(lake, rainstorm):
    def serve(request):
        login = request.headers.get("authorization"), request.headers.get("x-tenant")
        return request.forward() if login == ("Bearer sesame", "shop") else UNAUTHORIZED

    with proxy(lake.catalog.address, serve) as uri:
        options = {"uri": uri, "token": "sesame", "header.X-Tenant": "shop"}
        check_login(rainstorm, lake, options, "token")


@pytest.mark.variants
@pytest.mark.parametrize("path", [None, "/realm/token"])
def test_oauth2_tokens_are_renewed_when_they_expire_or_are_revoked(lake, rainstorm, path):
    tokens = Tokens()
    form = {"grant_type": "client_credentials", "client_id": "me", "client_secret": "a&b:c+d"}

    def serve(request):
        if request.path != (path or "/v1/oauth/tokens"):
            token = request.headers.get("authorization", "").removeprefix("Bearer ")
            return request.forward() if tokens.accepts(token) else UNAUTHORIZED
        if dict(parse_qsl(request.body.decode())) != form | {"scope": "ROLE:ALL"}:
            return json_answer({"error": "invalid_client"}, 401)
        token = {"access_token": tokens.issue(), "token_type": "bearer"}
        return json_answer(token | {"expires_in": LIFETIME_SECONDS})

    writer = Writer(rainstorm, lake)
    with proxy(lake.catalog.address, serve) as uri:
        login = {"credential": "me:a&b:c+d", "scope": "ROLE:ALL"}
        writer.start({"uri": uri, "oauth2-server-uri": path and uri + path, **login})
        writer.commit([1, 2])
        tokens.outlive(writer)
        writer.commit([1])
        tokens.clear()
        writer.commit([2])
        assert rainstorm.job("write")["restarts"] == 0


def test_botocore_computes_the_same_signatures(lake, rainstorm):
    """As with S3 Tables, the paths have an escaped ARN, which the signature escapes again."""
    warehouse = "arn:aws:s3tables:eu-west-1:1:bucket/lake"
    prefix = quote(warehouse, safe="")
    signer = SigV4Auth(Credentials("key", "secret"), "s3tables", "eu-west-1")

    def is_signed(request):
        fields = dict(re.findall(r"(\w+)=([^, ]+)", request.headers["authorization"]))
        headers = {name: request.headers[name] for name in fields["SignedHeaders"].split(";")}
        copy = AWSRequest(request.method, uri + request.path, headers, request.body)
        copy.context["timestamp"] = headers["x-amz-date"]
        text = signer.string_to_sign(copy, signer.canonical_request(copy))
        digest = hashlib.sha256(request.body).hexdigest()
        return (
            fields["Signature"] == signer.signature(text, copy)
            and fields["Credential"] == signer.scope(copy)
            and headers.get("x-amz-content-sha256", digest) == digest
            and headers["x-amz-security-token"] == "session"
        )

    def serve(request):
        if not is_signed(request):
            return UNAUTHORIZED
        if request.path == f"/iceberg/v1/config?warehouse={prefix}":
            return json_answer({"defaults": {"prefix": prefix}, "overrides": {}})
        request.path = request.path.replace(f"/iceberg/v1/{prefix}/", "/v1/")
        return request.forward()

    with proxy(lake.catalog.address, serve) as uri:
        options = {
            "uri": f"{uri}/iceberg",
            "warehouse": warehouse,
            "rest.sigv4-enabled": "true",
            "rest.signing-name": "s3tables",
            "rest.signing-region": "eu-west-1",
            "rest.access-key-id": "key",
            "rest.secret-access-key": "secret",
            "rest.session-token": "session",
        }
        check_login(rainstorm, lake, options, "rest.secret-access-key")


@pytest.mark.variants
@pytest.mark.parametrize("field", ["config", "storage-credentials"])
def test_vended_credentials_are_renewed(lake, rainstorm, s3, field):
    tokens = Tokens()

    def store(request):
        is_vended = "Credential=vended/" in request.headers["authorization"]
        if not (is_vended and tokens.accepts(request.headers.pop("x-amz-security-token", None))):
            return Answer(400, b"<Error><Code>ExpiredToken</Code></Error>")
        copy = AWSRequest(request.method, endpoint + request.path, request.headers, request.body)
        S3SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), "s3", "us-east-1").add_auth(copy)
        request.headers = dict(copy.headers)
        return request.forward()

    def catalog(request):
        answer = request.forward()
        is_wanted = "vended-credentials" in request.headers.get("x-iceberg-access-delegation", "")
        if request.is_commit or not is_wanted or b'"metadata-location"' not in answer.body:
            return answer
        config = {
            "s3.access-key-id": "vended",
            "s3.secret-access-key": "vended-secret",
            "s3.session-token": (token := tokens.issue()),
            "s3.session-token-expires-at-ms": str(int(tokens[token] * 1000)),
        }
        other = {"prefix": "s3://other", "config": config | {"s3.access-key-id": "other"}}
        scoped = [other, {"prefix": lake.catalog.warehouse, "config": config}]
        return json_answer(
            json.loads(answer.body) | {field: config if field == "config" else scoped}
        )

    writer = Writer(rainstorm, lake)
    with proxy(s3.address, store) as endpoint, proxy(lake.catalog.address, catalog) as uri:
        options = {"uri": uri, "s3.endpoint": endpoint}
        # The table's own keys would take precedence. The proxy refuses those of the environment.
        options |= {"s3.access-key-id": None, "s3.secret-access-key": None}
        rainstorm.environment |= KEYS
        writer.start(options)
        writer.commit([1, 2])
        tokens.outlive(writer)
        writer.commit([1], deleted=[2])
        assert rainstorm.job("write")["restarts"] == 0
        rainstorm.run("cancel", "write")
        query = f"CREATE TEMPORARY TABLE t {lake.options(options)}; SELECT * FROM t"
        assert rainstorm.sql(query) == [{"id": 1, "v": 2}]


def test_a_denied_write_names_the_table_and_the_file(lake, rainstorm):
    message = rainstorm.error(round_trip(lake.create(COLUMNS), {"s3.access-key-id": READER_KEY}))
    assert str(lake) in message
    assert f"{lake.namespace}/{lake.name}/" in message
    assert lake.snapshots() == []
