"""Translates the benchmark commands of release 0.2.0 into options of `bench`."""

from collections.abc import Sequence

# Each command's measure, its number of runs, and its flag for the size of the input.
COMMANDS = {
    "postgres-benchmark": ("postgres", "3", "--rows"),
    "s3-benchmark": ("s3", "5", "--rows"),
    "table-benchmark": ("tables", "9", "--checkpoints"),
    "view-benchmark": ("views", "5", "--keys"),
}


def options_of(command: str, arguments: Sequence[str]) -> list[str]:
    if command in ("bench", "nexmark"):
        return list(arguments)
    words = [word for argument in arguments for word in argument.split("=", 1)]
    if command == "benchmark":
        parts = [word for word in words if word == "latency" or word.startswith("q")]
        return ["--kafka", ",".join(parts) or "all", *(it for it in words if it not in parts)]
    measure, runs, size_flag = COMMANDS[command]
    if measure == "s3" and words and words[0].isdigit():
        words.insert(0, size_flag)
    if size_flag in words[:-1]:
        at = words.index(size_flag)
        words[at : at + 2] = ["--size", f"{measure}={words[at + 1]}"]
    return ["--measures", measure, "--runs", runs, *words]
