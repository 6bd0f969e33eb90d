"""The order and the number of the faults of every fault test.

SEED repeats an order. A test injects each kind of fault once, unless its variable sets a number.
"""

import os
import random
from collections.abc import Sequence

# `tests/services/run` sets it, so that all processes of a run have the same seed.
SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
IS_LONG = os.environ.get("RAINSTORM_LONG_TESTS", "0") != "0"


def fault_count(variable: str) -> int | None:
    """Returns the number of faults that an environment variable asks for, if it is set."""
    return int(os.environ[variable]) if variable in os.environ else None


def schedule[Fault](
    generator: random.Random,
    kinds: Sequence[Fault],
    count: int | None,
    variants: Sequence[Fault] = (),
) -> list[Fault]:
    """Returns each of `kinds` once, in random order, or else `count` faults.

    A longer schedule continues with each of `variants`, and then repeats both in further orders.
    """
    faults = generator.sample(kinds, len(kinds))
    if count is None:
        return faults
    faults += generator.sample(variants, len(variants))
    while len(faults) < count:
        faults += generator.sample([*kinds, *variants], len(kinds) + len(variants))
    return faults[:count]
