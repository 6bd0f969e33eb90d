"""Further figures. Most compare two ways to run a job, and each pair of runs gives one ratio."""

from collections.abc import Callable, Iterator

from ..engines.rainstorm import Runner
from ..results import Figure
from . import (
    catalog,
    delay,
    hot_key,
    json_files,
    json_functions,
    kafka,
    kafka_view,
    many_views,
    memory,
    postgres_connectors,
    replace,
    s3,
    scaling,
    sdfs,
    spill,
    tables,
    timeline,
    tpch_views,
    views,
    worker_cpu,
)

MEASURES: dict[str, tuple[str, Callable[[Runner], Iterator[Figure]]]] = {
    "json-lines": ("JSON lines: rate over DuckDB's", json_files.lines),
    "nested-json": ("nested JSON: µs of CPU time per event", json_files.nested),
    "cores": ("rate on two cores over one", scaling.cores),
    "workers": ("rate of two worker processes over one", scaling.workers),
    "checkpoints": ("rate with a checkpoint each second over none", scaling.checkpoints),
    "memory": ("peak memory in MiB, without spilling", memory.measure),
    "delay": ("delay of an updating result in ms, 99th percentile", delay.measure),
    "hot-key": ("rate with half of the rows on one key over uniform keys", hot_key.measure),
    "subtasks": ("rate of 64 subtasks over 2", scaling.subtasks),
    "growth": ("time per event at ten times the events", scaling.growth),
    "worker-cpu": ("CPU time per event on several workers over one", worker_cpu.measure),
    "relay": ("rate through a relay that adds 2 ms over one without delay", scaling.relay),
    "spill": ("rate with a memory limit over none", spill.measure),
    "json-functions": ("JSON functions: rate over DuckDB's", json_functions.measure),
    "kafka": ("Kafka: CPU time over Flink's", kafka.measure),
    "postgres": ("rate over that of PostgreSQL's tool", postgres_connectors.measure),
    "views": ("a materialized view", views.measure),
    "timeline": ("tables and views", timeline.measure),
    "many-views": ("small views of one table; the rows are views", many_views.measure),
    "catalog": ("time of DDL with 5,000 objects over 50", catalog.measure),
    "kafka-view": ("a view of a topic: rows per second", kafka_view.measure),
    "replace": ("time of replacing a view over that of its first build", replace.measure),
    "tpch": ("TPC-H as materialized views", tpch_views.measure),
    "tables": ("a table after many checkpoints", tables.measure),
    "s3": ("a scan of S3", s3.measure),
    "masters": ("the masters", sdfs.masters),
    "sdfs": ("SDFS", sdfs.chunks),
}
