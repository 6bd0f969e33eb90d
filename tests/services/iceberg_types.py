"""A column of every type of Iceberg's format 2, with a usual value, an extreme value and NULL."""

from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

RECENT = datetime(2024, 1, 2, 3, 4, 5, 123456)
BEFORE_1970 = datetime(1969, 12, 31, 23, 59, 59, 999999)
COLUMNS: dict[str, tuple[Any, Any, Any]] = {
    "flag": ("boolean", True, False),
    "i": ("int", 34, -(2**31) + 9),
    "l": ("long", 2**63 - 1, -1),
    "f": ("float", 1.0, -2.5),
    "d": ("double", 1234.5678, -0.25),
    "d9": ("decimal(9, 2)", Decimal("14.20"), Decimal("-0.01")),
    "d18": ("decimal(18, 4)", Decimal("12345678901234.5678"), Decimal("-0.0128")),
    "d38": ("decimal(38, 10)", Decimal(f"{'9' * 28}.0123456789"), Decimal("-1.0000000000")),
    "dt": ("date", RECENT.date(), date(1969, 12, 31)),
    "tm": ("time", time(22, 31, 8, 123000), time(0)),
    "ts": ("timestamp", RECENT, BEFORE_1970),
    "tz": ("timestamptz", RECENT.replace(tzinfo=UTC), BEFORE_1970.replace(tzinfo=UTC)),
    "s": ("string", "ü/🌧 a=b%20+c is longer than the bounds", ""),
    "b": ("binary", b"\xff" * 20, b"\x00\x01"),
    "u": ("uuid", UUID("f79c3e09-677c-4bbd-a479-3f349cb785e7"), UUID(int=1)),
    "fx": ("fixed[3]", b"\xfe\x02\x03", b"\0\0\0"),
    "numbers": (["int"], [1, 2], []),
    "counts": (("string", "long"), {"a": 1, "b": 2}, {}),
    "place": ({"a": "int", "tags": ["string"]}, {"a": 1, "tags": ["x"]}, {"a": -1, "tags": []}),
    "items": ([{"n": "long", "s": "string"}], [{"n": 1, "s": "x"}, {"n": 2, "s": "y"}], []),
}
SCHEMA = {"id!": "long"} | {name: column[0] for name, column in COLUMNS.items()}
ROWS = [
    (1, *(column[1] for column in COLUMNS.values())),
    (2, *(column[2] for column in COLUMNS.values())),
    (3, *(None for _ in COLUMNS)),
]
