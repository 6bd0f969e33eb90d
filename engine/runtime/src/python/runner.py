"""Serves the calls of one Python function. `mod.rs` describes the frames.

It must run on every supported Python, and needs nothing but pyarrow.
"""

from __future__ import annotations

import ast
import asyncio
import contextlib
import datetime
import decimal
import fcntl
import importlib
import importlib.util
import inspect
import itertools
import json
import linecache
import numbers
import os
import queue
import re
import signal
import socket
import struct
import sys
import textwrap
import threading
import time
import traceback
import types
import uuid
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, NoReturn

HEADER = struct.Struct("<cI")
PROGRESS_INTERVAL = 0.5
DOTTED_NAME = re.compile(r"\s*([\w.]+)[.:](\w+)\s*")
ERROR_CHARACTERS_MAX = 1000
SEND_BUFFER_BYTES = 4 << 20

Errors = dict[int, str]


class Parent:
    """The connection to the worker."""

    def __init__(self) -> None:
        self.socket = socket.socket(fileno=os.dup(0))
        # If an answer fits, the next calls need not wait until the worker has read it.
        with contextlib.suppress(OSError):
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER_BYTES)
        self.frames = self.socket.makefile("rb")
        self.lock = threading.Lock()
        # The kernel signals this process group when the worker's end of the pipe closes.
        lifeline = os.dup(1)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(2, 1)
        if hasattr(fcntl, "F_SETSIG"):
            fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
            fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpgrp())
            fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)
        threading.Thread(target=self.await_end, args=[lifeline], daemon=True).start()

    @staticmethod
    def await_end(lifeline: int) -> None:
        os.read(lifeline, 1)
        os.killpg(0, signal.SIGKILL)

    def read(self) -> bytes:
        header = self.frames.read(HEADER.size)
        if len(header) < HEADER.size:
            os._exit(0)
        return self.frames.read(HEADER.unpack(header)[1])

    def send(self, kind: bytes, body: bytes = b"") -> None:
        with self.lock:
            self.socket.sendall(HEADER.pack(kind, len(body)) + body)

    def end(self, kind: bytes, text: str = "") -> NoReturn:
        self.send(kind, text.encode(errors="replace"))
        os._exit(1)


class Code:
    """The program of a function, or the name of a callable in a module."""

    def __init__(self, description: Mapping[str, Any]) -> None:
        self.handler: str = description["handler"] or description["name"]
        self.parameters: list[str] = description["parameters"]
        self.text = textwrap.dedent(description["code"]).removeprefix("\n")
        self.dotted = DOTTED_NAME.fullmatch(self.text)
        self.file = f"<{description['name']}>"
        linecache.cache[self.file] = (len(self.text), None, self.text.splitlines(True), self.file)

    def compile(self) -> types.CodeType:
        tree = ast.parse(self.text, self.file)
        try:
            return compile(tree, self.file, "exec", dont_inherit=True)
        except SyntaxError as error:
            if "outside function" not in error.msg:
                raise
        # As in PL/Python, the code may be only the body of the function.
        outer = ast.parse(f"def {self.handler}({', '.join(self.parameters)}): pass")
        assert isinstance(outer.body[0], ast.FunctionDef)
        outer.body[0].body = tree.body
        return compile(outer, self.file, "exec", dont_inherit=True)

    def check(self) -> None:
        if self.dotted:
            package = self.dotted[1].partition(".")[0]
            if importlib.util.find_spec(package) is None:
                raise ModuleNotFoundError(f"No module named '{package}'")
        elif self.handler not in self.compile().co_names:
            raise NameError(f"the code has no `def {self.handler}` and no `return`")

    def load(self) -> Callable[..., Any]:
        if self.dotted:
            module, name = importlib.import_module(self.dotted[1]), self.dotted[2]
            self.file = getattr(module, "__file__", None) or self.file
        else:
            module, name = types.ModuleType("rainstorm_function"), self.handler
            sys.modules[module.__name__] = module
            exec(self.compile(), module.__dict__)
        function: Callable[..., Any] = getattr(module, name)
        return function

    def describe(self, error: BaseException) -> str:
        """Names an exception, and the last line of the code that it has passed."""
        frames = traceback.extract_tb(error.__traceback__)
        lines = [(frame.lineno, frame.line) for frame in frames if frame.filename == self.file]
        message = str(error)
        if isinstance(error, SyntaxError) and error.filename == self.file:
            lines, message = [(error.lineno, (error.text or "").strip())], error.msg
        text = f"{type(error).__name__}: {message}"[:ERROR_CHARACTERS_MAX].removesuffix(": ")
        return text + "".join(f", at line {number}: {line}" for number, line in lines[-1:])


def checked(value: Any, kind: Any) -> Any:
    """Returns a value that pyarrow converts to a type without guessing or truncating."""
    if value is None:
        return None
    wanted: Any = object
    if pa.types.is_integer(kind):
        wanted = numbers.Integral
    elif pa.types.is_decimal(kind):
        digits = decimal.Context(prec=100, rounding=decimal.ROUND_HALF_UP)
        return digits.quantize(decimal.Decimal(str(value)), decimal.Decimal(1).scaleb(-kind.scale))
    elif pa.types.is_floating(kind) and isinstance(value, (int, decimal.Decimal)):
        return float(value)
    elif pa.types.is_string(kind) and isinstance(value, uuid.UUID):
        return str(value)
    elif pa.types.is_binary(kind) and isinstance(value, bytearray):
        return bytes(value)
    elif pa.types.is_timestamp(kind) and (value.tzinfo is None) != (kind.tz is None):
        wanted = ()
    elif pa.types.is_temporal(kind):
        wanted = (datetime.date, datetime.time, datetime.timedelta, tuple)
    elif pa.types.is_map(kind):
        if None not in (entries := dict(value)):
            return {
                checked(k, kind.key_type): checked(v, kind.item_type) for k, v in entries.items()
            }
        wanted = ()
    elif pa.types.is_struct(kind):
        fields = [value[it.name] for it in kind] if isinstance(value, Mapping) else value
        if not isinstance(fields, str) and len(fields) == kind.num_fields:
            return tuple(checked(field, kind[index].type) for index, field in enumerate(fields))
        wanted = ()
    elif pa.types.is_list(kind):
        if not isinstance(value, (str, bytes, Mapping)):
            return [checked(element, kind.value_type) for element in value]
        wanted = ()
    if not isinstance(value, wanted):
        raise TypeError
    return value


class Mistyped:
    """Stands for a value that does not have its type."""

    def __init__(self, value: Any) -> None:
        self.text = repr(value)

    def __repr__(self) -> str:
        return self.text


def copied(value: Any, kind: Any) -> Any:
    """Returns a value that stays the same if the function changes its object later."""
    if isinstance(value, Iterator):
        value = list(value)
    try:
        return checked(value, kind)
    except (TypeError, ValueError, LookupError, AttributeError, ArithmeticError):
        return Mistyped(value)


def family(kind: Any) -> str:
    """Names the types between which the result of a vectorized function is converted."""
    tests = pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal
    if any(test(kind) for test in tests):
        return "number"
    if pa.types.is_dictionary(kind):
        return family(kind.value_type)
    return re.split(r"[^a-z]", re.sub(r"^(large|fixed_size)_", "", str(kind)))[0]


def to_python(column: Any) -> list[Any]:
    options = {"maps_as_pydicts": "strict"} if "map<" in str(column.type) else {}
    values: list[Any] = column.to_pylist(**options)
    return values


class Function:
    """Computes the answers to requests."""

    def __init__(self, parent: Parent, description: Mapping[str, Any], code: Code) -> None:
        self.parent, self.code, self.call = parent, code, code.load()
        self.description = description
        self.kind = pa.ipc.open_stream(parent.read()).schema[0].type
        self.is_table = bool(description["columns"])
        self.is_generator = inspect.isasyncgenfunction(self.call)
        calls = [self.call, type(self.call).__call__]
        self.is_async = self.is_generator or any(map(inspect.iscoroutinefunction, calls))
        if description["is_vectorized"] and (self.is_async or self.is_table):
            raise TypeError("a vectorized function cannot be asynchronous or return a table")
        # Both change whenever a call returns.
        self.results: list[Any] = []
        self.finished = 0

    def report_progress(self) -> None:
        reported = (0, 0)
        while True:
            time.sleep(PROGRESS_INTERVAL)
            if reported != (progress := (self.finished, len(self.results))):
                reported = progress
                self.parent.send(b"P")

    def describe(self, error: BaseException) -> str:
        if isinstance(error, MemoryError):
            self.parent.end(b"M")
        return f"it raised {self.code.describe(error)}"

    def as_row(self, row: Any) -> Any:
        """With one column, a row may also be its bare value."""
        names, kind = self.description["columns"], self.kind.value_type
        if len(names) == 1 and not pa.types.is_nested(kind):
            row = row[names[0]] if isinstance(row, Mapping) else row
            row = row[0] if isinstance(row, (tuple, list)) and len(row) == 1 else row
        return copied(row, kind)

    def as_result(self, result: Any) -> Any:
        if not self.is_table:
            return copied(result, self.kind)
        if isinstance(result, (str, bytes, Mapping)):
            raise TypeError("a table function must yield its rows, or return a list of them")
        return [] if result is None else [self.as_row(row) for row in result]

    def to_arrow(self, results: list[Any], errors: Errors) -> Any:
        kind = self.kind
        is_plain = pa.types.is_string(kind) or pa.types.is_boolean(kind)
        native = int if pa.types.is_integer(kind) else float if pa.types.is_floating(kind) else None
        try:
            if is_plain or (native and set(map(type, results)) <= {native, type(None)}):
                return pa.array(results, kind)
            return pa.array([checked(result, kind) for result in results], kind)
        except Exception:
            pass
        values = []
        for index, result in enumerate(results):
            try:
                values.append(pa.array([checked(result, kind)], kind))
            except Exception:
                values.append(pa.nulls(1, kind))
                errors[index] = (
                    f"its result {result!r:.100} does not have the declared type, {kind}"
                )
        return pa.concat_arrays(values)

    def call_each(self, rows: Any, errors: Errors) -> Any:
        arguments = [iter(to_python(column)) for column in rows.columns]
        empty = itertools.repeat((), rows.num_rows)
        calls = map(self.call, *arguments) if arguments else itertools.starmap(self.call, empty)
        may_change = pa.types.is_nested(self.kind) or pa.types.is_binary(self.kind)
        results = self.results = []
        while len(results) < rows.num_rows:
            try:
                # After an exception, this continues with the next row.
                results.extend(map(self.as_result, calls) if may_change else calls)
                if len(results) < rows.num_rows:
                    raise StopIteration
            except Exception as error:
                errors[len(results)] = self.describe(error)
                stops = self.description["stops_at_error"]
                results.extend([None] * (rows.num_rows - len(results) if stops else 1))
        return self.to_arrow(results, errors)

    def call_vectorized(self, rows: Any, errors: Errors, first: int = 0) -> Any:
        """Finds the rows that raise an exception by bisection."""
        if errors and self.description["stops_at_error"]:
            return pa.nulls(rows.num_rows, self.kind)
        try:
            results = self.call(*rows.columns)
            if isinstance(results, pa.ChunkedArray):
                results = results.combine_chunks()
            elif isinstance(results, (str, bytes, Mapping)):
                raise TypeError("a vectorized function must return an array")
            elif not isinstance(results, pa.Array):
                results = pa.array(results)
            if family(results.type) not in ("null", family(self.kind)):
                raise TypeError(f"it has returned an array of {results.type}, not of {self.kind}")
            if len(results) == rows.num_rows:
                return results.cast(self.kind)
            errors[first] = f"it has returned {len(results)} results for {rows.num_rows} rows"
            errors.update(dict.fromkeys(range(first, first + rows.num_rows), errors[first]))
            return pa.nulls(rows.num_rows, self.kind)
        except Exception as error:
            if rows.num_rows == 1:
                errors[first] = self.describe(error)
                return pa.nulls(1, self.kind)
        finally:
            self.finished += 1
        half = rows.num_rows // 2
        halves = [(rows.slice(0, half), first), (rows.slice(half), first + half)]
        return pa.concat_arrays([self.call_vectorized(it, errors, start) for it, start in halves])

    def answer(self, results: Any, errors: Errors) -> None:
        texts = pa.nulls(len(results), pa.string())
        if errors:
            texts = pa.array(map(errors.get, range(len(results))), pa.string())
        batch, stream = (
            pa.record_batch([results, texts], ["result", "error"]),
            pa.BufferOutputStream(),
        )
        with pa.ipc.new_stream(stream, batch.schema) as writer:
            writer.write_batch(batch)
        self.parent.send(b"A", stream.getvalue().to_pybytes())

    def read_ahead(self, put: Callable[[Any], object]) -> None:
        """Receives requests while calls run. The worker's queue bounds their number."""

        def read_all() -> None:
            while True:
                put(pa.ipc.open_stream(self.parent.read()).read_next_batch())

        threading.Thread(target=read_all, daemon=True).start()

    def serve(self) -> None:
        call = self.call_vectorized if self.description["is_vectorized"] else self.call_each
        requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.read_ahead(requests.put)
        while True:
            rows, errors = requests.get(), Errors()
            self.answer(call(rows, errors) if rows.num_rows else pa.nulls(0, self.kind), errors)

    async def call_once(self, row: Sequence[Any]) -> Any:
        if self.is_generator and self.is_table:
            return [self.as_row(it) async for it in self.call(*row)]
        return self.as_result(await self.call(*row))

    async def serve_concurrently(self) -> None:
        """Starts the calls in the order of their rows, and answers in the order of the requests."""
        loop, places = (
            asyncio.get_running_loop(),
            asyncio.Semaphore(self.description["concurrency"]),
        )
        requests: asyncio.Queue[Any] = asyncio.Queue()
        started: asyncio.Queue[tuple[list[Awaitable[Any]], Errors]] = asyncio.Queue()

        async def call(row: Sequence[Any], index: int, errors: Errors) -> Any:
            timer = loop.call_later(self.description["timeout"], self.parent.end, b"T")
            try:
                return await self.call_once(row)
            except Exception as error:
                errors[index] = self.describe(error)
            finally:
                timer.cancel()
                places.release()
                self.finished += 1

        async def start_all() -> None:
            while True:
                rows, errors = await requests.get(), Errors()
                columns, calls = [to_python(it) for it in rows.columns], list[Awaitable[Any]]()
                for index in range(rows.num_rows):
                    await places.acquire()
                    if errors and self.description["stops_at_error"]:
                        places.release()
                        calls.append(asyncio.sleep(0))
                    else:
                        row = [column[index] for column in columns]
                        calls.append(loop.create_task(call(row, index, errors)))
                started.put_nowait((calls, errors))

        async def answer_all() -> None:
            while True:
                calls, errors = await started.get()
                self.answer(self.to_arrow([await it for it in calls], errors), errors)

        self.read_ahead(lambda rows: loop.call_soon_threadsafe(requests.put_nowait, rows))
        await asyncio.gather(start_all(), answer_all())


def main(parent: Parent) -> None:
    description = json.loads(parent.read())
    code = Code(description)
    try:
        if description["checks"]:
            code.check()
            parent.end(b"R", "0")
        function = Function(parent, description, code)
    except Exception as error:
        parent.end(b"M" if isinstance(error, MemoryError) else b"I", code.describe(error))
    parent.send(b"R", str(description["concurrency"] if function.is_async else 0).encode())
    threading.Thread(target=function.report_progress, daemon=True).start()
    if function.is_async:
        asyncio.run(function.serve_concurrently())
    else:
        function.serve()


PARENT = Parent()
try:
    import pyarrow as pa
except ImportError as missing:
    advice = "install it there, or name another interpreter with --python"
    PARENT.end(b"I", f"{sys.executable} cannot import pyarrow ({missing}); {advice}")
try:
    main(PARENT)
finally:
    # The threads of a function must not keep a broken process alive.
    traceback.print_exc()
    os._exit(1)
