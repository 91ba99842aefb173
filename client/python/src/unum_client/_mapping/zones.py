"""Refuses a row's naive time where it is ambiguous: `datetime.now()` is local, but a query's results are in UTC."""

import time
from datetime import datetime


def check_row_time(moment: datetime) -> None:
    if moment.tzinfo is None and not _is_host_in_utc():
        raise ValueError(
            "the time has no zone, and this host is not in UTC; use datetime.now(UTC), or add the zone: "
            ".astimezone() to a local time, .replace(tzinfo=UTC) to one in UTC, "
            "or pandas.Timestamp(value, tz=ZONE) for a value of pandas or NumPy"
        )


def _is_host_in_utc() -> bool:
    """London is not, even in winter. Otherwise a program that works would start to fail when the clocks change."""
    return time.timezone == time.altzone == time.localtime().tm_gmtoff == 0
