"""From PostgreSQL to views and back, while pgbench writes and everything fails.

FAULTS sets the number of faults, and SEED repeats their sequence.
"""

import random
import signal
import subprocess
import threading
import time

import pytest
from host import wait_until
from postgres import tool
from schedule import SEED, fault_count, schedule

FAULTS = fault_count("FAULTS")
ACCOUNTS = 20_000
TOTAL = 2 * ACCOUNTS * 100

SCHEMA = f"""
CREATE TABLE checking (id int PRIMARY KEY, branch int, balance bigint);
CREATE TABLE savings (id int PRIMARY KEY, balance bigint);
ALTER TABLE savings REPLICA IDENTITY FULL;
INSERT INTO checking SELECT n, n % 7, 100 FROM generate_series(1, {ACCOUNTS}) n;
INSERT INTO savings SELECT id, balance FROM checking;
CREATE TABLE branches (branch int PRIMARY KEY, accounts bigint, balance bigint);
CREATE TABLE numbers (n bigint);
"""
TRANSFER = """
\\set a random(1, 300)
\\set b random(1, 300)
\\set amount random(-50, 50)
BEGIN;
UPDATE checking SET balance = balance - :amount, branch = :b % 9 WHERE id = :a;
UPDATE savings SET balance = balance + :amount WHERE id = :b;
END;
"""
BRANCHES = """SELECT branch, COUNT(*) AS accounts, SUM(c.balance + s.balance) AS balance
FROM checking c JOIN savings s ON c.id = s.id GROUP BY branch"""
EXACTLY_ONCE = "'sink.delivery-guarantee' = 'exactly-once'"
FAST = "SET 'execution.checkpointing.interval' = '300 ms'; SET 'parallelism.default' = '1';"


class Bank:
    """The jobs, their input, and the faults."""

    def __init__(self, postgres, rainstorm):
        self.postgres, self.rainstorm = postgres, rainstorm
        self.random = random.Random(SEED)
        self.is_done = threading.Event()
        self.totals = []
        self.numbers = 0

    def start(self):
        postgres, directory = self.postgres, self.rainstorm.directory
        postgres.sql(SCHEMA)
        (directory / "transfer.sql").write_text(TRANSFER)
        (directory / "numbers.json").touch()
        self.rainstorm.start_cluster(masters=1, workers=3)
        self.rainstorm.sql(f"""{FAST}
            CREATE TABLE checking (id INT, branch INT, balance BIGINT,
              PRIMARY KEY (id) NOT ENFORCED) {postgres.cdc("checking")};
            CREATE TABLE savings (id INT, balance BIGINT,
              PRIMARY KEY (id) NOT ENFORCED) {postgres.cdc("savings")};
            CREATE MATERIALIZED VIEW joined AS {BRANCHES};
            CREATE MATERIALIZED VIEW total AS SELECT SUM(balance) AS total
            FROM (SELECT balance FROM checking UNION ALL SELECT balance FROM savings)""")
        script = f"""{FAST}
            CREATE TABLE branches (branch INT, accounts BIGINT, balance BIGINT,
              PRIMARY KEY (branch) NOT ENFORCED) {postgres.jdbc("branches")};
            CREATE TABLE numbers (n BIGINT) {postgres.jdbc("numbers", EXACTLY_ONCE)};
            CREATE TABLE lines (n BIGINT) WITH ('connector' = 'filesystem', 'format' = 'json',
              'path' = '{directory}/numbers.json', 'source.follow' = 'true');
            EXECUTE STATEMENT SET BEGIN
            INSERT INTO branches {BRANCHES};
            INSERT INTO numbers SELECT n FROM lines;
            END"""
        self.rainstorm.submit("back", script)

    def transfer(self):
        """Runs pgbench again whenever it ends, as it does when the server fails."""
        command = [tool("pgbench"), "-n", "-c2", "-R100", "-T2", "-f", "transfer.sql"]
        while not self.is_done.wait(0.1):
            subprocess.run(
                [*command, self.postgres.address],
                cwd=self.rainstorm.directory,
                capture_output=True,
                check=False,
            )
            with (self.rainstorm.directory / "numbers.json").open("a") as file:
                file.writelines(f'{{"n": {self.numbers + n}}}\n' for n in range(100))
            self.numbers += 100

    def watch_total(self):
        while not self.is_done.wait(0.2):
            result = self.rainstorm.attempt("sql", "--format", "csv", "-c", "SELECT * FROM total")
            if result.returncode == 0:
                self.totals.append(result.stdout.split()[1:])

    def worker(self):
        return self.random.choice(["w1", "w2", "w3"])

    def restart(self, name):
        self.rainstorm.kill_node(name)
        self.rainstorm.start_node(name)

    def pause_worker(self):
        node = self.rainstorm.nodes[self.worker()]
        node.send_signal(signal.SIGSTOP)
        time.sleep(self.random.uniform(0.5, 4))
        node.send_signal(signal.SIGCONT)

    def restart_postgres(self, mode):
        self.postgres.stop(mode)
        self.postgres.start()

    def cut_connections(self):
        ours = "FROM pg_stat_activity WHERE application_name = 'rainstorm'"
        self.postgres.sql(f"SELECT pg_terminate_backend(pid) {ours}")

    def inject_faults(self):
        kinds = [
            lambda: self.restart(self.worker()),
            lambda: self.restart("m1"),
            self.pause_worker,
            lambda: self.restart_postgres("immediate"),
            lambda: self.restart_postgres("fast"),
            self.cut_connections,
        ]
        for fault in schedule(self.random, kinds, FAULTS):
            fault()
            time.sleep(self.random.uniform(0.2, 2.5))


@pytest.mark.long
def test_views_and_written_tables_equal_the_database_after_faults(postgres, rainstorm):
    bank = Bank(postgres, rainstorm)
    bank.start()
    threads = [threading.Thread(target=it) for it in (bank.transfer, bank.watch_total)]
    for thread in threads:
        thread.start()
    try:
        bank.inject_faults()
    finally:
        bank.is_done.set()
        for thread in threads:
            thread.join()
    assert bank.totals
    assert all(total == [str(TOTAL)] for total in bank.totals)
    assert postgres.sql("SELECT count(*) FROM savings WHERE balance <> 100") != [(0,)]

    expected = postgres.sql(f"{BRANCHES} ORDER BY branch")
    written = "SELECT * FROM branches ORDER BY branch"
    wait_until("the table is current", lambda: postgres.sql(written) == expected)

    def view():
        return [tuple(it.values()) for it in rainstorm.sql("SELECT * FROM joined ORDER BY branch")]

    wait_until("the view is current", lambda: view() == expected)
    distinct = "SELECT count(DISTINCT n) FROM numbers"
    wait_until("all numbers arrive", lambda: postgres.sql(distinct) == [(bank.numbers,)])
    assert postgres.sql("SELECT count(*) FROM numbers") == [(bank.numbers,)]
    assert postgres.sql("SELECT count(*) FROM pg_replication_slots") == [(3,)]
