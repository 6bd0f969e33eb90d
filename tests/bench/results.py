"""What was measured. It is kept in a JSON file, and a later call replaces only what it measures."""

import hashlib
import json
import statistics
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from .process import Usage


@dataclass(frozen=True)
class Call:
    """One call of the benchmark. `build` is the start of the SHA-256 hash of the program."""

    started: str
    build: str
    command: str


@dataclass
class Timing:
    """The runs of one query on one engine, or the reason why it did not finish."""

    call: Call
    runs: list[Usage] = field(default_factory=list)
    error: str = ""

    @property
    def seconds(self) -> float:
        return statistics.median(run.seconds for run in self.runs)

    @property
    def peak_mib(self) -> float:
        return max(run.peak_mib for run in self.runs)


@dataclass
class Checksum:
    """Sums of the hashes of a query's final rows, or the reason why there are none.

    `exact` covers all columns, and `without_ties` those that do not depend on how ties are broken.
    """

    call: Call
    events: int
    rows: int = 0
    exact: int = 0
    without_ties: int = 0
    error: str = ""


@dataclass
class Figure:
    """One case of a measure, with a value for each run or pair of runs."""

    case: str
    rows: int
    values: list[float] = field(default_factory=list)
    details: str = ""
    failed: bool = False


@dataclass
class Measure:
    call: Call
    title: str
    figures: list[Figure]


@dataclass
class Results:
    """Timings and checksums are stored by query and then by engine."""

    events: int
    checkpoint_interval: str
    hardware: str
    versions: dict[str, str]
    timings: dict[str, dict[str, Timing]] = field(default_factory=dict)
    checksums: dict[str, dict[str, Checksum]] = field(default_factory=dict)
    measures: dict[str, Measure] = field(default_factory=dict)

    @property
    def setup(self) -> str:
        """The conditions that all calls must share."""
        peers = " and ".join(f"{name} {version}" for name, version in self.versions.items())
        input_size = f"{self.events:,} events, checkpoints every {self.checkpoint_interval}"
        return f"{input_size}, {self.hardware}, {peers}"

    @staticmethod
    def load(path: Path) -> Results:
        results: Results = json.loads(path.read_text(), object_hook=from_json)
        return results

    def save(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary = path.with_name(f"{path.name}.tmp")
        temporary.write_text(json.dumps(asdict(self), indent=1))
        temporary.replace(path)


def from_json(fields: dict[str, Any]) -> object:
    """Recognizes each class by the names of its fields."""
    if "runs" in fields:
        fields["runs"] = [Usage(*run) for run in fields["runs"]]
    if "timings" in fields:
        # Release 0.2.0 kept the printed output of the Kafka benchmark here.
        fields.pop("kafka", None)
    for kind in (Call, Timing, Checksum, Figure, Measure, Results):
        if fields.keys() == kind.__dataclass_fields__.keys():
            return kind(**fields)
    return fields


def build_of(program: Path) -> str:
    with program.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:12]
