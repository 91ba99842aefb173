"""Adds examples to the errors that Python raises for calls in the style of other database drivers."""

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, ClassVar, NoReturn, ParamSpec, TypeVar

_P = ParamSpec("_P")
_T = TypeVar("_T")

USE_A_THREAD = "run calls in a thread, as in await asyncio.to_thread(client.query, sql)"


def example(call: str) -> Callable[[Callable[_P, _T]], Callable[_P, _T]]:
    """Shows `call` below an error about the names or types of arguments."""

    def decorate(function: Callable[_P, _T]) -> Callable[_P, _T]:
        @functools.wraps(function)
        def wrapper(*args: _P.args, **kwargs: _P.kwargs) -> _T:
            try:
                return function(*args, **kwargs)
            except (TypeError, AttributeError) as error:
                error.add_note(f"example: {call}")
                raise

        return wrapper

    return decorate


class AttributeHint:
    """Appends `_hint` to the error for an unknown attribute or a subscript, and explains `async with`."""

    _hint: ClassVar[str]

    # Type checkers would otherwise accept every attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(f"{type(self).__name__} has no attribute {name!r}; {self._hint}")

        def __getitem__(self, key: object) -> NoReturn:
            raise TypeError(f"{type(self).__name__} is not a list or dict; {self._hint}")

        # A method would make frameworks treat the object as an asynchronous context manager.
        @property
        def __aenter__(self) -> NoReturn:
            raise AttributeError(f"{type(self).__name__} is synchronous; omit async, and {USE_A_THREAD}")
