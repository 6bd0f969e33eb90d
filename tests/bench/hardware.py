"""Describes this machine."""

import os
import platform
import re
from pathlib import Path


def memory_mib() -> int:
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20


def hardware() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    processor = f"{model[1]} ({platform.machine()})" if model else platform.machine()
    cores = len(os.sched_getaffinity(0))
    return f"{cores} cores of {processor} and {memory_mib() / 1024:.0f} GiB of memory"
