"""Explains unknown attributes and subscripts."""

from typing import TYPE_CHECKING, ClassVar, NoReturn


class AttributeHint:
    """Appends `_hint` to the error for an unknown attribute or a subscript."""

    _hint: ClassVar[str]

    # Type checkers would otherwise accept every attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(f"{type(self).__name__} has no attribute {name!r}; {self._hint}")

        def __getitem__(self, key: object) -> NoReturn:
            raise TypeError(f"{type(self).__name__} is not a list or dict; {self._hint}")
