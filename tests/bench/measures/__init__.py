"""Further figures. Most compare two ways to run a job, and each pair of runs gives one ratio."""

from collections.abc import Callable, Iterator

from ..engines.rainstorm import Rainstorm
from ..results import Figure
from . import delay, hot_key, json_files, memory, scaling, spill

MEASURES: dict[str, tuple[str, Callable[[Rainstorm], Iterator[Figure]]]] = {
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
    "spill": ("rate with a memory limit over none", spill.measure),
}
