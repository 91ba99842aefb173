"""Explains unknown attributes, subscripts and `async with`."""

from typing import TYPE_CHECKING, ClassVar, NoReturn

USE_A_THREAD = "run calls in a thread, as in await asyncio.to_thread(client.query, sql)"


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
