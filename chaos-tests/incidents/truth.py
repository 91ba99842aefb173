"""The clients' and the database's account of an incident, independent of Unum."""

from typing import NotRequired, TypedDict

from .case import Case, CaseError


class Experience(TypedDict):
    """The calls of one load in one period."""

    calls: int
    errors: int
    error: str | None
    median_s: float | None
    longest_s: float | None


class Bystander(TypedDict):
    """A harmless change or session. `pattern` matches a mention of it."""

    name: str
    pattern: str
    # The incident can prevent a bystander after its onset, but not one before it.
    is_required: bool
    is_staged: bool
    problem: str | None


class Truth(TypedDict):
    """The content of `truth.json`. `late` is the second half of `during`."""

    nodes: dict[str, str]
    sessions: dict[str, int]
    onset: float
    end: float
    before: dict[str, Experience]
    during: dict[str, Experience]
    late: dict[str, Experience]
    proof: NotRequired[float]
    bystanders: NotRequired[list[Bystander]]
    notes: list[str]
    load_average: float


def session_pattern(session_id: int) -> str:
    return rf"\b(?:session|connection|thread|process|pid|backend|id|kill|query)\W{{0,3}}{session_id}\b"


def _is_harmed(load: str, harm: str, truth: Truth) -> bool:
    during = truth["during"][load]
    kind, _, baseline = harm.partition(" than ")
    before = truth["before"][baseline or load]
    match kind:
        case "fails":
            return during["errors"] >= 3 and during["errors"] > 3 * before["errors"]
        case "stalls":
            return (during["longest_s"] or 0) >= 10
        case "slower":
            return (truth["late"][load]["median_s"] or 0) >= 1.5 * (before["median_s"] or 0) > 0
    raise CaseError(f"unknown harm {harm!r}; use fails, stalls or slower")


def is_staged(case: Case, truth: Truth) -> bool:
    """Whether the incident took place or, for a control, the application ran without errors."""
    if any(bystander["is_required"] and not bystander["is_staged"] for bystander in truth.get("bystanders", [])):
        return False
    if not case.expect:
        return not truth["notes"] and all(load["calls"] and not load["errors"] for load in truth["during"].values())
    if case.proof and float(truth.get("proof", 0)) < case.proof.at_least:
        return False
    return all(_is_harmed(load, harm, truth) for load, harm in case.harm.items())
