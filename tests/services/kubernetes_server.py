"""A Kubernetes API server on loopback. It validates and stores objects, but runs no pods."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from host import conda_program, free_ports, wait_until

VERSION = "1.34"
PACKAGES = [
    f"kubernetes-server={VERSION}",
    f"kubernetes-client={VERSION}",
    "etcd",
    "kubernetes-helm",
    "docker-compose",
]


def tool(name: str) -> str:
    """Returns a program of `PACKAGES`, which micromamba installs the first time."""
    return conda_program(name, f"kubernetes-{VERSION}", PACKAGES)


@contextmanager
def api_server(directory: Path) -> Iterator[Path]:
    """Runs a server until the block ends, and returns its kubeconfig file."""
    clients, peers, port = (f"127.0.0.1:{it}" for it in free_ports(3))
    subprocess.run(["openssl", "genrsa", "-out", "accounts.key", "2048"], cwd=directory, check=True)
    (directory / "tokens.csv").write_text("test,admin,1,system:masters\n")
    config = directory / "kubeconfig"
    config.write_text(f"""
apiVersion: v1
kind: Config
current-context: test
contexts: [{{name: test, context: {{cluster: test, user: test}}}}]
users: [{{name: test, user: {{token: test}}}}]
clusters:
  - name: test
    cluster: {{server: "https://{port}", certificate-authority: certs/apiserver.crt}}
""")
    config.chmod(0o600)
    etcd = f"""--data-dir=etcd --unsafe-no-fsync --initial-cluster=default=http://{peers}
        --listen-client-urls=http://{clients} --advertise-client-urls=http://{clients}
        --listen-peer-urls=http://{peers} --initial-advertise-peer-urls=http://{peers}"""
    server = f"""--etcd-servers=http://{clients} --secure-port={port.split(":")[1]}
        --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none
        --cert-dir=certs --token-auth-file=tokens.csv --service-cluster-ip-range=10.0.0.0/24
        --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
        --service-account-issuer=https://localhost"""
    with ExitStack() as stack:
        log = stack.enter_context((directory / "kubernetes.log").open("wb"))
        for name, flags in (("etcd", etcd), ("kube-apiserver", server)):
            process = subprocess.Popen(
                [tool(name), *flags.split()], cwd=directory, stdout=log, stderr=log
            )
            stack.enter_context(process)
            stack.callback(process.kill)
        ready = [tool("kubectl"), f"--kubeconfig={config}", "get", "--raw=/readyz"]
        wait_until(
            "the API server is ready",
            lambda: not subprocess.run(ready, capture_output=True).returncode,
        )
        yield config
