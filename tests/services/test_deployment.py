"""Founding a cluster, the environment, JSON logs, and the files of cluster/deploy."""

import json
import re
import shutil
import subprocess

import pytest
from api import Api
from host import HERE, free_ports, wait_until
from kubernetes_server import api_server, tool

DEPLOY = HERE.parents[1] / "cluster" / "deploy"
MASTERS = ["m1", "m2", "m3"]


def output(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def cluster_of(rainstorm, name):
    return json.loads((rainstorm.directory / name / "identity").read_text())["cluster_id"]


def voters(rainstorm):
    listed = rainstorm.attempt("masters", "--format", "json").stdout.splitlines()
    return sum(it["state"] == "alive" and it["role"] != "learner" for it in map(json.loads, listed))


def test_identical_masters_found_one_cluster_once_all_answer(rainstorm):
    addresses = [f"127.0.0.1:{port}" for port in sorted(free_ports(3))]
    rainstorm.addresses = dict(zip(MASTERS, addresses, strict=True))
    rainstorm.environment["RAINSTORM_MASTER"] = ",".join(addresses)
    refused = rainstorm.attempt("master", "--bootstrap-expect", "3", "--join", addresses[0])
    assert "needs the addresses of all 3 masters" in refused.stderr
    rainstorm.master_flags = ["--bootstrap-expect", "3"]
    for name in ("m2", "m1"):
        rainstorm.spawn_node(name)
    wait_until("m1 waits for m3", lambda: addresses[2] in rainstorm.log("m1"))
    assert cluster_of(rainstorm, "m1") is None
    rainstorm.spawn_node("m3")
    wait_until("all vote", lambda: voters(rainstorm) == 3)
    (cluster,) = {cluster_of(rainstorm, name) for name in MASTERS}
    rainstorm.sql("CREATE VIEW kept AS SELECT 1")

    # The founder loses its disk, and starts while the others are down.
    rainstorm.close()
    shutil.rmtree(rainstorm.directory / "m1")
    (rainstorm.directory / "m1.log").unlink()
    rainstorm.spawn_node("m1")
    wait_until("m1 waits", lambda: "waiting for this master" in rainstorm.log("m1"))
    for name in ("m2", "m3"):
        rainstorm.start_node(name)
    wait_until("m1 has joined", lambda: cluster_of(rainstorm, "m1"))
    assert cluster_of(rainstorm, "m1") == cluster
    wait_until(
        "the view is there", lambda: "kept" in rainstorm.attempt("sql", "-c", "SHOW VIEWS").stdout
    )


def test_every_flag_has_a_variable(rainstorm):
    manual = (HERE.parents[1] / "docs" / "cli.md").read_text()
    flags = re.findall(r"^\| (`-.*?) \|.*?\| (.*?) \|", manual, re.M)
    assert len(flags) > 200 and [flag for flag, variable in flags if not variable.strip()] == []
    for file in (it for it in DEPLOY.rglob("*") if it.is_file()):
        for variable in re.findall(r"RAINSTORM_\w+", file.read_text()):
            assert f"`{variable}`" in manual, file
    rainstorm.environment |= {"RAINSTORM_SQL_FORMAT": "csv", "RAINSTORM_JOBS_FORMAT": "invalid"}
    assert rainstorm.run("sql", "-c", "SELECT 1 AS one") == "one\n1\n"


def test_all_of_standard_error_can_be_json(rainstorm):
    rainstorm.environment |= {"RAINSTORM_STDERR_FORMAT": "json", "RAINSTORM_LOG": "info"}
    rainstorm.start_cluster()
    rainstorm.sql("CREATE VIEW `two\nlines` AS SELECT 1")
    in_use = rainstorm.attempt("master", "--data", "m1").stderr
    rainstorm.nodes["m1"].terminate()
    rainstorm.nodes["m1"].wait()
    lines = [
        json.loads(it) for it in (rainstorm.log("m1") + rainstorm.log("w1") + in_use).splitlines()
    ]
    assert all({"timestamp", "level", "message", "target"} <= set(it) for it in lines)
    assert any(it.get("change") == "relation two\nlines created" for it in lines)
    assert lines[-1]["level"] == "ERROR" and "is in use" in lines[-1]["message"]


@pytest.mark.parametrize("role", ["master", "worker"])
def test_systemd_accepts_the_units_and_finds_them_hardened(rainstorm, role):
    unit = rainstorm.directory / f"rainstorm-{role}.service"
    text = (DEPLOY / "systemd" / unit.name).read_text()
    unit.write_text(text.replace("/usr/local/bin/rainstorm", str(rainstorm.binary)))
    assert unit.name not in output("systemd-analyze", "verify", unit)
    assert "OK" in output("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


def test_the_compose_services_form_a_cluster_as_processes(rainstorm):
    """Each service gets loopback ports and directories in place of its container's."""
    compose = output(
        tool("docker-compose"), "-f", DEPLOY / "compose.yaml", "config", "--format=json"
    )
    services = json.loads(compose.replace("/run/rainstorm", str(rainstorm.directory)))["services"]
    secrets = services.pop("secrets")
    script = secrets["command"][0].replace("rainstorm key", f"{rainstorm.binary} key")
    subprocess.run([*secrets["entrypoint"], script], cwd=secrets["working_dir"], check=True)
    ports = iter(free_ports(4 * len(services)))
    addresses = {f"{name}:4600": f"127.0.0.1:{next(ports)}" for name in services}
    for name, service in services.items():
        text = json.dumps([service["command"], service["environment"]]).replace(
            "0.0.0.0:4600", f"{name}:4600"
        )
        text = re.sub(r"0\.0\.0\.0:\d+", lambda _: f"127.0.0.1:{next(ports)}", text)
        command, variables = json.loads(re.sub(r"[\w-]+:4600", lambda it: addresses[it[0]], text))
        rainstorm.spawn(name, command, {**variables, "RAINSTORM_DATA": name})
    rainstorm.environment |= variables
    wait_until("all masters vote", lambda: voters(rainstorm) == 3)
    wait_until("all nodes have joined", lambda: len(rainstorm.rows("members")) == 5)
    rainstorm.sql("CREATE USER ada PASSWORD 'pw'")
    api = Api(Api.of(rainstorm, "master-2").url, ("ada", "pw"))
    api.session.verify = str(rainstorm.directory / "tls.crt")
    assert api.url.startswith("https://") and api.sql("SELECT 1") == [[1]]


def test_an_api_server_accepts_the_chart_under_the_restricted_policy(tmp_path):
    with api_server(tmp_path) as config:
        kubectl, helm = (
            [tool(it), f"--kubeconfig={config}", "--namespace=data"] for it in ("kubectl", "helm")
        )
        output(*kubectl, "create", "namespace", "data")
        output(*kubectl, "label", "namespace", "data", "pod-security.kubernetes.io/warn=restricted")
        install = [
            *helm,
            "upgrade",
            "--install",
            "db",
            DEPLOY / "helm",
            "--set=image.repository=r,clusterKeySecret=k",
        ]
        for values in (
            "tlsSecret=",
            "tlsSecret=tls,allowedHosts={db.example.com},worker.replicas=5",
        ):
            assert "violate" not in output(*install, f"--set={values}")
        objects = json.loads(output(*kubectl, "get", "statefulsets,pdb,services", "--output=json"))[
            "items"
        ]
    masters, workers, budget, *services = objects
    assert (masters["spec"]["replicas"], workers["spec"]["replicas"], len(services)) == (3, 5, 2)
    labels = [it["spec"]["template"]["metadata"]["labels"].items() for it in (masters, workers)]
    assert all(budget["spec"]["selector"]["matchLabels"].items() <= it for it in labels)
    (container,) = masters["spec"]["template"]["spec"]["containers"]
    variables = {it["name"]: it.get("value") for it in container["env"]}
    domain = "db-rainstorm-nodes.data.svc.cluster.local:4600"
    assert variables["RAINSTORM_MASTER"].split(",") == [
        f"db-rainstorm-master-{n}.{domain}" for n in range(3)
    ]
    assert variables["RAINSTORM_ALLOWED_HOSTS"].endswith(",db.example.com")
