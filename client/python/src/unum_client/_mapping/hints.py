"""Parses type annotations."""

import typing
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple

from .kinds import is_nested


class Choice(NamedTuple):
    """One member of a union. Its `type` is `object` if it names no class."""

    type: type
    # The item types of a collection. A tuple of any length has one.
    items: tuple["Hint", ...] = ()
    is_fixed_tuple: bool = False
    # The value of a `Literal`, if this is one.
    literal: tuple[object, ...] = ()


class Hint(NamedTuple):
    """An annotation. Its `type` is `object` if it does not name a single class."""

    type: type
    is_optional: bool
    choices: tuple[Choice, ...]


def parse(annotation: Any, aliases: tuple[object, ...] = ()) -> Hint:
    """`aliases` are those that are being expanded."""
    choices = _choices(annotation, aliases)
    types = {choice.type for choice in choices}
    is_optional = not types.isdisjoint({NoneType, object})
    types.discard(NoneType)
    if types == {int, float}:
        return Hint(float, is_optional, (Choice(float),))
    present = tuple(choice for choice in choices if choice.type is not NoneType)
    return Hint(types.pop() if len(types) == 1 else object, is_optional, present)


def _choices(annotation: Any, aliases: tuple[object, ...]) -> list[Choice]:
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin in (typing.Union, UnionType):
        return [choice for argument in arguments for choice in _choices(argument, aliases)]
    if origin is Literal:
        return [Choice(type(value), literal=(value,)) for value in arguments]
    if origin is Annotated:
        return _choices(arguments[0], aliases)
    if isinstance(annotation, typing.NewType):
        return _choices(annotation.__supertype__, aliases)
    if type(annotation).__name__ == "TypeAliasType" and annotation not in aliases:
        return _alias_choices(annotation, aliases)
    cls = origin or annotation
    if not isinstance(cls, type) or cls is Any:
        return [Choice(object)]
    items = tuple(parse(argument, aliases) for argument in arguments if argument is not ...)
    return [Choice(cls, items, is_fixed_tuple=cls is tuple and bool(items) and ... not in arguments)]


def _alias_choices(alias: Any, aliases: tuple[object, ...]) -> list[Choice]:
    """A `type` statement for a scalar is not expanded, so the values give the type of its column."""
    try:
        choices = _choices(alias.__value__, (*aliases, alias))
    except NameError:
        return [Choice(object)]
    return choices if all(choice.type is NoneType or is_nested(choice.type) for choice in choices) else [Choice(object)]


ANY = parse(Any)
