"""A cluster with a host for each node, set up as docs/operations/deploying.md says."""

import subprocess

from database import Database
from network import Network
from program import Rainstorm

MASTERS, WORKERS = ["m1", "m2", "m3"], ["w1", "w2", "w3"]
MASTER_PORT, WORKER_PORT, HTTP_PORT = 4600, 4601, 4680
USER, PASSWORD = "ada", "correct horse"


class Deployment(Database):
    """Its methods, and the commands of `rainstorm`, work only inside a host of the network."""

    def __init__(self, rainstorm: Rainstorm, network: Network) -> None:
        self.network = network
        super().__init__(rainstorm, len(MASTERS), len(WORKERS))

    def start(self) -> None:
        rainstorm, directory = self.rainstorm, self.rainstorm.directory
        (directory / "cluster.key").touch(0o600)
        (directory / "cluster.key").write_text(rainstorm.run("key"))
        self.create_certificate()
        masters = ",".join(f"{self.network.addresses[name]}:{MASTER_PORT}" for name in MASTERS)
        common = f'cluster-key-file = "cluster.key"\nmaster = "{masters}"\n'
        (directory / "rainstorm.toml").write_text(common)
        for name in MASTERS:
            self.spawn(name, common, self.master_arguments(name, masters))
        for name in WORKERS:
            self.spawn(name, common + self.worker_section(name), ["worker"])
        for name in MASTERS + WORKERS:
            rainstorm.wait_for_node(name)
        rainstorm.wait_for_voters(len(MASTERS))
        rainstorm.sql(f"CREATE USER {USER} PASSWORD '{PASSWORD}' ROLE admin")

    def create_certificate(self) -> None:
        names = ",".join(f"IP:{self.network.addresses[name]}" for name in MASTERS)
        command = f"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes
            -keyout server.key -out server.crt -subj /CN=rainstorm
            -addext subjectAltName={names} -addext basicConstraints=CA:FALSE"""
        directory = self.rainstorm.directory
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)

    def master_arguments(self, name: str, masters: str) -> list[str]:
        return f"""master --name {name} --data {name} --join {masters} --bootstrap-expect 3
            --listen 0.0.0.0:{MASTER_PORT} --advertise {self.network.addresses[name]}:{MASTER_PORT}
            --pg-listen 0.0.0.0:{self.ports[name]} --http-listen 0.0.0.0:{HTTP_PORT}
            --tls-cert-file server.crt --tls-key-file server.key""".split()

    def worker_section(self, name: str) -> str:
        return f"""[worker]
            name = "{name}"
            listen = "0.0.0.0:{WORKER_PORT}"
            advertise = "{self.network.addresses[name]}:{WORKER_PORT}"
            data = "{name}"
            slots = {self.rainstorm.slots}
        """

    def spawn(self, name: str, configuration: str, arguments: list[str]) -> None:
        """Starts a node on its host. A master and the worker of the same number share a zone."""
        file = self.rainstorm.directory / f"{name}.toml"
        file.write_text(f'zone = "zone-{name[1:]}"\n{configuration}')
        with self.network.inside(name):
            self.rainstorm.spawn(name, arguments, {"RAINSTORM_CONFIG": file.name})

    def address(self, master: str = "m1") -> str:
        return f"""host={self.network.addresses[master]} port={self.ports[master]}
            user={USER} password='{PASSWORD}'
            sslmode=verify-full sslrootcert='{self.rainstorm.directory / "server.crt"}'"""

    def submit_as_user(self, name: str, text: str) -> None:
        """Submits a script over HTTPS, without the cluster key."""
        (self.rainstorm.directory / f"{name}.sql").write_text(text)
        variables = {
            "RAINSTORM_CONFIG": "/dev/null",
            "RAINSTORM_MASTER": f"https://{USER}@{self.network.addresses['m1']}:{HTTP_PORT}",
            "RAINSTORM_PASSWORD": PASSWORD,
            "SSL_CERT_FILE": "server.crt",
        }
        done = self.rainstorm.execute(["submit", f"{name}.sql"], variables)
        if done.returncode != 0:
            raise RuntimeError(f"{USER} cannot submit {name}:\n{done.stderr.decode()}")
