"""A table's declared key, counters and roles, and the checks of its columns against them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from .._mapping.columns import SQL_NAMES, ColumnType
from .._mapping.kinds import FLOAT64, INT64, UINT64
from ..errors import ProgrammingError
from .names import check_columns

COUNTER_TYPES = (INT64, UINT64, FLOAT64)
ROLES = ("requests", "failures", "seconds")


@dataclass(frozen=True)
class Declaration:
    key: tuple[str, ...]
    counters: tuple[str, ...]
    is_partial: bool = False
    # The counter that has each role, if any has.
    roles: Mapping[str, str] = field(default_factory=dict)

    @property
    def columns(self) -> tuple[str, ...]:
        return self.key + self.counters

    def check_class(self, row: type, columns: Mapping[str, ColumnType]) -> None:
        roles = [(role, (name,)) for role, name in self.roles.items()]
        for argument, names in ("key", self.key), *roles, ("counters", self.counters):
            if unknown := [name for name in names if name not in columns]:
                known = ", ".join(columns)
                raise ProgrammingError(f"{argument} names {unknown[0]}, but the columns of {row.__name__} are {known}")
        self.check_types({name: column.data_type or column.without_values for name, column in columns.items()})

    def check_types(self, types: Mapping[str, str | None]) -> None:
        """Checks the counters whose type is known."""
        for name in self.counters:
            if (data_type := types.get(name)) and data_type not in COUNTER_TYPES:
                remedy = "use int or float, or declare it as BIGINT, BIGINT UNSIGNED or DOUBLE with types="
                raise ProgrammingError(f"counter {name} is {SQL_NAMES[data_type]}; {remedy}")


def parse_declaration(
    key: Sequence[str] | None, counters: Sequence[str] | None, partial: bool, roles: Mapping[str, str | None]
) -> Declaration | None:
    """Returns None if the arguments of `Node.table` declare nothing."""
    key_names = column_names("key", key)
    named_roles = _named_roles(roles, key_names)
    counter_names = dict.fromkeys([*column_names("counters", counters), *named_roles.values()])
    declaration = Declaration(key_names, tuple(counter_names), partial, named_roles)
    if shared := [name for name in declaration.key if name in declaration.counters]:
        raise ProgrammingError(f"column {shared[0]} is in both key and counters; remove it from one")
    if not isinstance(partial, bool):
        raise ProgrammingError(f"partial is a {type(partial).__name__}; pass True or False")
    if partial and not declaration.counters:
        raise ProgrammingError("partial=True applies only to counters; pass counters, or remove it")
    return declaration if declaration.columns else None


def _named_roles(roles: Mapping[str, str | None], key: Sequence[str]) -> dict[str, str]:
    named = {role: name for role, name in roles.items() if name is not None}
    taken = dict.fromkeys(key, "key")
    for role, name in named.items():
        check_columns([name])
        if name in taken:
            raise ProgrammingError(f"column {name} is in both {taken[name]} and {role}; remove it from one")
        if "requests" not in named:
            raise ProgrammingError(f"{role} is measured per request; also pass requests, the column that counts them")
        taken[name] = role
    return named


def column_names(argument: str, names: Sequence[str] | None) -> tuple[str, ...]:
    if names is None:
        return ()
    if isinstance(names, str | bytes) or not isinstance(names, Sequence):
        raise ProgrammingError(f'{argument} is a {type(names).__name__}; pass a list of column names, such as ["a"]')
    check_columns(names)
    if repeated := [name for name in names if names.count(name) > 1]:
        raise ProgrammingError(f"{argument} names {repeated[0]} twice; list each column once")
    return tuple(names)
