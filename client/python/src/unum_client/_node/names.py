"""The rules for the names of tables and columns."""

import re
from collections.abc import Collection

from ..errors import ProgrammingError

COLUMNS_MAX = 512
RESERVED_COLUMNS = ("node_type", "node_id", "collected_at", "received_at", "revision")


def check_name(what: str, name: object) -> None:
    if not isinstance(name, str) or not re.fullmatch(r"[a-z_][a-z0-9_]{0,63}", name):
        remedy = "use 1 to 64 lowercase letters, digits and underscores, without a leading digit"
        raise ProgrammingError(f"invalid {what} name {name!r:.100}; {remedy}")


def check_columns(names: Collection[str]) -> None:
    if len(names) > COLUMNS_MAX:
        raise ProgrammingError(f"the table has {len(names)} columns; the limit is {COLUMNS_MAX}")
    for name in names:
        check_name("column", name)
        if name in RESERVED_COLUMNS:
            raise ProgrammingError(f"the column name {name} is reserved, because Unum adds that column; rename it")
