"""A job and a view on six hosts, while links are cut and packets are lost.

NETWORK_FAULTS sets the number of faults, and SEED repeats their sequence.
"""

import itertools
import random
import time
from collections import Counter
from contextlib import closing
from functools import partial

import pytest
from database import Session, running
from deployment import MASTERS, WORKERS, Deployment
from host import wait_until
from network import CLIENTS, Network
from schedule import SEED, fault_count, schedule

FAULTS = fault_count("NETWORK_FAULTS")
NODES = MASTERS + WORKERS
ROWS_PER_WRITE = 20
GROUPS = 12
LOSS_PERCENT = 10
# A fault lasts until this many writes, one after another, have passed the job and the view.
ROUNDS_PER_FAULT = 3

SCHEMA = f"""
SET 'parallelism.default' = '3';
CREATE TABLE numbers (n BIGINT);
CREATE TABLE successors (n BIGINT);
CREATE MATERIALIZED VIEW sums AS
SELECT n % {GROUPS} AS remainder, COUNT(*) AS size, SUM(n) AS total FROM numbers GROUP BY 1
"""
# The join needs the rows of earlier writes, and its table shows each row that is published twice.
JOB = """
SET 'parallelism.default' = '3';
SET 'execution.checkpointing.interval' = '1 s';
CREATE VIEW arriving AS
SELECT n FROM numbers /*+ OPTIONS('source.monitor-interval' = '500 ms') */;
INSERT INTO successors SELECT a.n FROM arriving a JOIN arriving b ON a.n = b.n + 1;
"""
READ = """SELECT * FROM
(SELECT SUM(size), SUM(total) FROM sums) of_view,
(SELECT COUNT(*), SUM(n), MAX(n) FROM numbers) of_table,
(SELECT COUNT(*) - COUNT(DISTINCT n), MAX(n) FROM successors) of_job"""


class Clients:
    """Writes consecutive numbers, and checks the view and the job's table."""

    def __init__(self, database):
        self.database = database
        self.starts = itertools.count(0, ROWS_PER_WRITE)
        self.sent, self.acknowledged = [], []
        # The highest number that a read has found in both the view and the job's table.
        self.processed = 0

    def use(self, master, has_ended):
        """Writes and reads at one master, also while that master is isolated."""
        with closing(Session(self.database, master)) as session:
            while not has_ended.wait(1):
                if (written := self.write(session)) is not None:
                    self.read(session, written)

    def write(self, session):
        """Returns the highest number written, or None after a fault."""
        start = next(self.starts)
        numbers = range(start, start + ROWS_PER_WRITE)
        self.sent.extend(numbers)
        values = ", ".join(f"({n})" for n in numbers)
        if session.attempt(f"INSERT INTO numbers VALUES {values}") is None:
            return None
        self.acknowledged.extend(numbers)
        return numbers[-1]

    def read(self, session, written):
        for row in session.attempt(READ) or []:
            view_size, view_total, size, total, last, repeated, last_of_job = row
            assert (view_size, view_total) == (size, total), "the view differs from its table"
            assert last >= written, "the session misses its own write"
            assert repeated == 0, "the job has repeated rows"
            self.processed = max(self.processed, min(last, last_of_job or 0))

    def await_progress(self, has_ended):
        """Waits until a number that is yet to be written has passed the view and the job."""
        number = max(self.sent, default=0)
        wait_until(
            "the job and the view continue", lambda: has_ended.is_set() or self.processed > number
        )
        assert not has_ended.is_set(), "a client has failed"

    def check_results(self):
        with closing(Session(self.database)) as session:

            def column(table):
                return Counter(n for (n,) in session.insist(f"SELECT n FROM {table}"))

            session.insist("FLUSH")
            stored = column("numbers")
            assert Counter(self.acknowledged) <= stored <= Counter(self.sent)
            groups = [[n for n in stored if n % GROUPS == key] for key in range(GROUPS)]
            sums = [(key, len(group), sum(group)) for key, group in enumerate(groups)]
            assert sorted(session.insist("SELECT * FROM sums")) == sums
            successors = Counter(n for n in stored if n - 1 in stored)
            wait_until("the job has all rows", lambda: column("successors") >= successors)
            assert column("successors") == successors


def rescale(rainstorm):
    parallelism = 4 if rainstorm.job("successors")["parallelism"] == 3 else 3
    statement = f"ALTER JOB successors SET PARALLELISM = {parallelism}"
    # It is refused while the job is restarting.
    wait_until(
        "the job is rescaled", lambda: rainstorm.attempt("sql", "-c", statement).returncode == 0
    )
    wait_until(
        "the job runs again",
        lambda: (
            {"state": "running", "parallelism": parallelism}.items()
            <= rainstorm.job("successors").items()
        ),
    )


def spread_job(database):
    """Returns the job's workers, once there are several.

    Restarts can leave all tasks on one worker, where no fault would hit their exchange.
    """
    query = "SELECT DISTINCT node FROM rainstorm.tasks WHERE job_id = 'successors'"
    with closing(Session(database)) as session:
        for _ in range(10):
            if len(workers := sorted(node for (node,) in session.insist(query))) > 1:
                return workers
            rescale(database.rainstorm)
    raise AssertionError(f"the job stays on {workers}")


def faults():
    """Returns functions of the leader and of the job's workers.

    Each returns a description, links, and the percentage of their packets to drop.
    """
    choices, links = random.Random(SEED), list(itertools.permutations(NODES, 2))

    def cut(sender, receiver):
        return f"cut the link from {sender} to {receiver}", [(sender, receiver)], 100

    def cut_both(*pair):
        return f"cut the links between {' and '.join(pair)}", [pair, pair[::-1]], 100

    def isolate(node):
        return f"isolate {node}", [link for link in links if node in link], 100

    kinds = [
        lambda _, workers: cut_both(*choices.sample(workers, 2)),
        lambda leader, workers: cut(leader, choices.choice(workers)),
        lambda leader, _: isolate(leader),
        lambda *_: (f"drop {LOSS_PERCENT} % of all packets", links, LOSS_PERCENT),
    ]
    variants = [
        lambda _, workers: cut(*choices.sample(workers, 2)),
        lambda *_: cut(*choices.choice(links)),
        lambda *_: cut_both(*choices.choice(links)),
        lambda *_: isolate(choices.choice(NODES)),
    ]
    return schedule(choices, kinds, FAULTS, variants)


def is_whole(rainstorm):
    alive = sorted(row["name"] for row in rainstorm.rows("members") if row["state"] == "alive")
    roles = sorted(row["role"] for row in rainstorm.rows("masters"))
    return (alive, roles) == (NODES, ["leader", "voter", "voter"])


@pytest.fixture
def network():
    with closing(Network()) as network:
        network.create(NODES)
        with network.inside(CLIENTS):
            yield network


@pytest.mark.long
def test_a_job_and_a_view_stay_exact_while_links_fail(network, rainstorm):
    database = Deployment(rainstorm, network)
    hosts = {row["name"]: row["address"].split(":")[0] for row in rainstorm.rows("members")}
    assert hosts.items() <= network.addresses.items(), "a node advertises another address"
    with database.connect() as connection:
        connection.execute(SCHEMA)
    database.submit_as_user("successors", JOB)
    clients = Clients(database)
    with running(*(partial(clients.use, master) for master in MASTERS)) as has_ended:
        clients.await_progress(has_ended)
        for number, fault in enumerate(faults()):
            workers = spread_job(database)
            description, links, percent = fault(rainstorm.leader(), workers)
            print(time.strftime("%T"), number, description, flush=True)
            # The cluster must work around the fault, before anything is repaired.
            with network.dropping(links, percent):
                wait_until("packets are dropped", network.dropped_packets)
                for _ in range(ROUNDS_PER_FAULT):
                    clients.await_progress(has_ended)
                print(time.strftime("%T"), network.dropped_packets(), "packets dropped", flush=True)
            wait_until("all nodes are back", lambda: is_whole(rainstorm))
            clients.await_progress(has_ended)
    clients.check_results()
