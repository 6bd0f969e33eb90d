"""The masters' log and the storage of chunks, beside the limits of this machine.

cluster/sdfs/benches/client.rs makes the requests, since a process for each would be too slow.
"""

import itertools
import json
import subprocess
import time
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from statistics import mean, median

from host import wait_until
from program import Rainstorm

from ..engines.rainstorm import Runner
from ..process import cargo_build, resident_mib, timed
from ..results import Figure

# As in the client.
FILE_BYTES = 64 << 20
KILLS = 7


@cache
def client_program() -> Path:
    return cargo_build("--package", "rainstorm-sdfs", "--bench", "client")


def client(cluster: Rainstorm, operation: str, number: int) -> dict[str, list[float]]:
    """Returns the seconds that each step has taken, by its name."""
    running = ",".join(cluster.addresses[name] for name in cluster.nodes if name.startswith("m"))
    command = [str(client_program()), operation, str(number), running]
    return dict(json.loads(subprocess.check_output(command, cwd=cluster.directory)))


def puts(cluster: Rainstorm, masters: int) -> Iterator[Figure]:
    times = client(cluster, "puts", masters)
    put, sync, count = median(times["put"]), median(times["sync"]), len(times["put"])
    case = f"{masters} of them: latency of a put over that of fdatasync"
    yield Figure(case, count, [put / sync], f"{put * 1000:.2f} and {sync * 1000:.2f} ms")
    (each,) = times["concurrent put"]
    details = f"{mean(times['put']) / each:.1f} times the rate of one client"
    yield Figure(f"{masters} of them: puts per second from 64 clients", count, [1 / each], details)


def failover(cluster: Rainstorm) -> Figure:
    def has_caught_up() -> bool:
        return all(it["state"] == "alive" and it["lag"] == 0 for it in cluster.rows("masters"))

    pauses = []
    for _ in range(KILLS):
        wait_until("all masters have caught up", has_caught_up)
        cluster.kill_node(leader := cluster.leader())
        pauses += client(cluster, "put", 1)["put"]
        cluster.start_node(leader)
    return Figure("seconds until a put after the leader is killed", 1, pauses)


def restart(cluster: Rainstorm, files: int) -> Figure:
    cluster.close()
    client(cluster, "fill", files)
    seconds = timed(lambda: cluster.start_node("m1")).seconds + client(cluster, "put", 1)["put"][0]
    held, peak = (resident_mib(cluster.nodes["m1"].pid, it) for it in ("VmRSS", "VmHWM"))
    details = f"{held:,.0f} MiB resident, at most {peak:,.0f}"
    return Figure("seconds to start with many files", files, [seconds], details)


def masters(runner: Runner) -> Iterator[Figure]:
    for count in (1, 3):
        with runner.cluster() as cluster:
            cluster.start_cluster(masters=count, workers=0)
            yield from puts(cluster, count)
            if count > 1:
                yield failover(cluster)
    with runner.cluster() as cluster:
        cluster.start_cluster(workers=0)
        yield restart(cluster, runner.options.size_of("masters"))


def stored_bytes(cluster: Rainstorm) -> list[int]:
    """Returns the bytes of each node that is not down, or 0 if it does not respond."""
    return [it.get("bytes") or 0 for it in cluster.rows("ring") if it["state"] != "down"]


def repair(cluster: Rainstorm, files: int) -> Figure:
    """Times the copying of a lost node's chunks from when it is marked down, during reads."""
    cluster.kill_node("w1")
    lost = 3 * files * FILE_BYTES - sum(stored_bytes(cluster))
    while len(stored_bytes(cluster)) == 4:
        time.sleep(0.2)

    def read_until_repaired() -> None:
        for number in itertools.count():
            if min(stored_bytes(cluster)) >= files * FILE_BYTES:
                return
            client(cluster, "get", number % files)
            time.sleep(0.2)

    seconds = timed(read_until_repaired).seconds
    return Figure("seconds to replace a lost node", files, [seconds], f"{lost / 1e6:,.0f} MB")


def chunks(runner: Runner) -> Iterator[Figure]:
    """Each run stores one file."""
    files = runner.options.runs
    with runner.cluster() as cluster:
        cluster.start_cluster(workers=3)
        wait_until("the ring has four nodes", lambda: len(stored_bytes(cluster)) == 4)
        for step, times in client(cluster, "transfers", files).items():
            yield Figure(f"{step}: MB/s", files, [FILE_BYTES / 1e6 / it for it in times])
        yield repair(cluster, files)
