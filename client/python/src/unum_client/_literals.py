"""Binds the parameters that JSON cannot represent, by writing them into the statement as literals.

A literal is built only from digits, so a value cannot add anything else to the statement.
"""

import re
from collections.abc import Iterable, Sequence
from decimal import Decimal
from enum import Enum

from ._mapping.kinds import is_nested
from ._mapping.requests import check_enum_parameter
from .errors import ProgrammingError

# Strings, quoted names and comments are matched so that the question marks in them are skipped.
_TOKEN = re.compile(
    r"""'(?:[^'\\]|\\.)*+'?|"(?:[^"\\]|\\.)*+"?|`[^`]*+`?|(?:--\s|\#)(?:(?<=\n)|[^\n]*+)|/\*.*?(?:\*/|\Z)|\?\d*+""",
    re.DOTALL,
)
_ALONE_IN_LIST = re.compile(r"\bIN\s*+\(\s*+(\?)\s*+\)", re.IGNORECASE)
_MEMBER_OF = re.compile(r"\bMEMBER\s++OF\s*+\(\s*+(\?)\s*+\)", re.IGNORECASE)

# The limits of SQL's DECIMAL.
_DIGITS_MAX = 65
_SCALE_MAX = 30


def _literal(value: object) -> str | None:
    # An enum is never a literal, even if it inherits from `bytes` or `Decimal`.
    if isinstance(value, Enum):
        return None
    if isinstance(value, bytes | bytearray | memoryview):
        return f"X'{memoryview(value).hex()}'"
    if not isinstance(value, Decimal) or not value.is_finite() or abs(value.adjusted()) > _DIGITS_MAX:
        return None
    digits = f"{Decimal(value).copy_abs():f}"
    whole, _, fraction = digits.partition(".")
    if len(whole + fraction) > _DIGITS_MAX or len(fraction) > _SCALE_MAX:
        return None
    return f"(-{digits})" if value < 0 else digits


def without_quoted(sql: str) -> str:
    """Replaces strings, quoted names, comments and placeholders with spaces."""
    return _TOKEN.sub(" ", sql)


def _places(sql: str) -> list[int]:
    return [token.start() for token in _TOKEN.finditer(sql) if token[0] == "?"]


def check_lists(sql: str, values: Sequence[object]) -> None:
    """Refuses collections that would silently match nothing: any in `IN (?)`, and ambiguous enums in `MEMBER OF`."""
    # NumPy's arrays without dimensions are scalars.
    is_list = [is_nested(type(value)) and getattr(value, "ndim", 1) != 0 for value in values]
    if not any(is_list):
        return
    alone = {match.start(1) for match in _ALONE_IN_LIST.finditer(sql)}
    if any(nested and place in alone for nested, place in zip(is_list, _places(sql), strict=False)):
        remedy = "write MEMBER OF (?), or pass each item as its own value, as in IN (?, ?)"
        raise ProgrammingError(f"IN (?) does not expand a collection, which is sent as JSON text; {remedy}")

    searched = {match.start(1) for match in _MEMBER_OF.finditer(sql)}
    for value, nested, place in zip(values, is_list, _places(sql), strict=False):
        if nested and place in searched and isinstance(value, Iterable):
            for item in value:
                check_enum_parameter(item)


def inline(sql: str, parameters: Iterable[object]) -> tuple[str, list[object]]:
    """Returns the statement with its binary and decimal parameters in place, and the other parameters."""
    values = list(parameters)
    literals = [_literal(value) for value in values]
    if not any(literals):
        return sql, values
    places = _places(sql)
    if len(places) != len(values):
        if any(isinstance(value, bytes | bytearray | memoryview) for value in values):
            raise ProgrammingError(
                f"the statement has {len(places)} parameters (?) but {len(values)} values were supplied; "
                "write one ? for each value, outside quotes and comments"
            )
        # The server reports the wrong count, or binds a parameter in an executable comment as a string.
        return sql, values
    parts, start = [], 0
    for place, literal in zip(places, literals, strict=True):
        if literal:
            # A `?` may be adjacent to a word.
            parts.append(f"{sql[start:place]} {literal} ")
            start = place + 1
    others = [value for value, literal in zip(values, literals, strict=True) if not literal]
    return "".join(parts) + sql[start:], others
