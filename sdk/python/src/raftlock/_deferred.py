"""Detects coroutine and generator functions, whose calls return before the body runs.

A decorator that protects only the call would leave that body unprotected.
"""

import functools
import inspect
from collections.abc import AsyncGenerator, Generator, Iterator
from contextlib import AsyncContextDecorator, ContextDecorator
from typing import Any


def is_async(function: object) -> bool:
    """Whether a call certainly returns a coroutine. This sees through partials and callable objects."""
    return any(inspect.iscoroutinefunction(layer) for layer in _layers(function, unwrap=False))


def may_defer(function: object) -> bool:
    """Whether this is a coroutine function or a generator function, or a decorator around one.

    Only the result of a call tells for sure: a decorator may run the body itself, as with asyncio.run.
    """
    tests = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    return any(test(layer) for layer in _layers(function, unwrap=True) for test in tests)


def is_deferred(result: object) -> bool:
    """Whether the result of a call is work that has yet to run."""
    kinds = (Generator, AsyncGenerator, ContextDecorator, AsyncContextDecorator)
    try:
        return inspect.isawaitable(result) or isinstance(result, kinds)
    except Exception:  # see is_instance
        return False


def is_instance(result: object, kinds: type | tuple[type, ...]) -> bool:
    """Like isinstance, but False if that raises, as it can for a lazy proxy or an unusual metaclass."""
    try:
        return isinstance(result, kinds)
    except Exception:
        return False


def _layers(function: Any, *, unwrap: bool) -> Iterator[object]:
    """Yield the function, then each callable that it wraps (partial, __wrapped__, __call__)."""
    for _ in range(100):  # __wrapped__ can form a cycle
        yield function
        if isinstance(function, functools.partial):
            function = function.func
        elif unwrap and hasattr(function, "__wrapped__"):
            function = function.__wrapped__
        elif callable(function) and not inspect.isroutine(function):
            function = type(function).__call__
        else:
            return
