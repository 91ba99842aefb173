"""The public `Histogram`, and its rows."""

import logging
import math
import os
import threading
import weakref
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from itertools import accumulate, pairwise

from .._mapping.kinds import FLOAT64, TEXT, UINT64
from ..errors import ProgrammingError
from .declaration import Declaration, column_names
from .names import check_columns
from .tables import Table

_LOG = logging.getLogger("unum_client")

DEFAULT_BOUNDS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60)
BOUNDS_MAX = 100
LABEL_SETS_MAX = 1000
# The value of every label beyond that many label sets.
OTHER = "(other)"
# A series is never dropped, so one oversized row would have the table rejected for the rest of the process's life.
LABEL_VALUE_BYTES_MAX = 256
BUCKET_COLUMNS = {"le": FLOAT64, "count": UINT64}

_HISTOGRAMS: weakref.WeakSet["Histogram"] = weakref.WeakSet()


class Histogram:
    """Counts observations in buckets, for each set of label values. `Node.histogram` creates one.

    Threads can share it. In a forked child, it starts again at zero.
    """

    def __init__(self, name: str, labels: Sequence[str], bounds: Iterable[float]) -> None:
        self._name = name
        self._labels = _label_names(labels)
        self._bounds = (*_finite_bounds(bounds), math.inf)
        self._has_warned = False
        self._reset()
        _HISTOGRAMS.add(self)

    def observe(self, value: float | timedelta, /, **labels: object) -> None:
        """Counts a number, or a `timedelta` as seconds. Pass each label as a keyword; its value is `str` of that.

        It never raises. NaN is ignored. So is a call with another kind of value or with other labels, and the first
        such call logs a warning.
        """
        try:
            number = value.total_seconds() if isinstance(value, timedelta) else value
            if math.isnan(number):
                return
            bucket = bisect_left(self._bounds, float(number))
            label_values = self._label_values(labels)
        except Exception as error:  # noqa: BLE001 - a measurement must not fail the request that it measures
            self._warn_once(error)
            return

        with self._lock:
            counts = self._series.get(label_values) or self._add_series(label_values)
            counts[bucket] += 1

    def _label_values(self, labels: Mapping[str, object]) -> tuple[str, ...]:
        if labels.keys() != self._labels.keys():
            raise TypeError(f"expected the labels {list(self._labels)}, but got {list(labels)}")
        return tuple([str(labels[name]) for name in self._labels])

    def _add_series(self, label_values: tuple[str, ...]) -> list[int]:
        """Returns the counts for new label values. Other values may already be published under the same text."""
        label_values = tuple(map(_publishable, label_values))
        if label_values not in self._series and len(self._series) >= LABEL_SETS_MAX:
            label_values = (OTHER,) * len(label_values)
        return self._series.setdefault(label_values, [0] * len(self._bounds))

    def _warn_once(self, error: Exception) -> None:
        if not self._has_warned:
            self._has_warned = True
            _LOG.warning("histogram %s ignores an invalid observation, and logs no further ones: %r", self._name, error)

    def _reset(self) -> None:
        # Reentrant, so that a signal handler may observe. New, because a parent's thread may have held it at a fork.
        self._lock = threading.RLock()
        # The count of each bucket alone, by label values.
        self._series: dict[tuple[str, ...], list[int]] = {} if self._labels else {(): [0] * len(self._bounds)}

    def _rows(self) -> Iterator[dict[str, object]]:
        with self._lock:
            series = {label_values: counts.copy() for label_values, counts in self._series.copy().items()}
        for label_values, counts in series.items():
            labels = dict(zip(self._labels, label_values, strict=True))
            for bound, count in zip(self._bounds, accumulate(counts), strict=True):
                yield {**labels, "le": bound, "count": count}

    def _table(self) -> Table:
        declaration = Declaration(key=(*self._labels, "le"), counters=("count",))
        return Table(self._name, self._rows, columns=self._labels | BUCKET_COLUMNS, declaration=declaration)


def _label_names(labels: Sequence[str]) -> dict[str, str]:
    """Returns the labels' columns, with their type."""
    names = column_names("labels", labels)
    if taken := [name for name in names if name in BUCKET_COLUMNS]:
        raise ProgrammingError(f"a histogram has its own column {taken[0]}; rename the label")
    check_columns([*names, *BUCKET_COLUMNS])
    return dict.fromkeys(names, TEXT)


def _finite_bounds(bounds: Iterable[float]) -> list[float]:
    try:
        given = list(bounds)
        are_finite = all(map(math.isfinite, given))
    except (TypeError, OverflowError):
        raise ProgrammingError(f"invalid bounds {bounds!r:.100}; pass a list of numbers, such as [0.1, 1]") from None
    if not 1 <= len(given) <= BOUNDS_MAX:
        raise ProgrammingError(f"the histogram has {len(given)} bounds; pass 1 to {BOUNDS_MAX}")
    if not are_finite:
        raise ProgrammingError("a bound is not finite; remove it, because the bucket for infinity is always added")

    numbers = [float(bound) for bound in given]
    for lower, upper in pairwise(numbers):
        if lower >= upper:
            raise ProgrammingError(f"the bound {upper} follows {lower}; list each bound once, in ascending order")
    return numbers


def _publishable(text: str) -> str:
    """Cuts a label's value between characters, and replaces unpaired surrogates, which UTF-8 cannot represent."""
    return text.encode(errors="replace")[:LABEL_VALUE_BYTES_MAX].decode(errors="ignore")


def _after_fork() -> None:
    for histogram in _HISTOGRAMS:
        histogram._reset()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
