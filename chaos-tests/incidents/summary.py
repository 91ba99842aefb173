"""Prints the scores of a recording."""

import json
from collections import Counter
from pathlib import Path

from .case import select
from .score import Page, blamed_bystanders, first_page, score
from .truth import Experience, Truth, is_staged


def _describe(load: Experience) -> str:
    median_ms, longest_s = 1000 * (load["median_s"] or 0), load["longest_s"] or 0
    return f"{load['calls']} calls, {load['errors']} errors, median {median_ms:.1f} ms, longest {longest_s:.1f} s"


def _print_details(truth: Truth, page: Page) -> None:
    for name, during in truth["during"].items():
        print(f"    {name}: {_describe(truth['before'][name])} -> {_describe(during)} {during['error'] or ''}")
    print(f"    proof {truth.get('proof')}, load average {truth['load_average']:.1f}, sessions {truth['sessions']}")
    findings = [finding.full_text for finding in page.findings]
    for label, texts in [("note", truth["notes"]), ("finding", findings), ("change", page.changes)]:
        for text in texts:
            print(f"    {label}: {text}")


def _print_bystander_problems(truth: Truth) -> None:
    if "bystanders" not in truth:
        print("    recorded without bystanders")
    for bystander in truth.get("bystanders", []):
        if bystander["problem"]:
            label = "bystander" if bystander["is_staged"] else "bystander not staged"
            print(f"    {label}: {bystander['name']}: {bystander['problem']}")


def summarize(directories: list[Path], misses_max: int, verbose: bool) -> bool:
    """Returns whether the run passes. `misses_max` excuses missed culprits, but not false blame or a false alarm."""
    cases = {case.id: case for case in select([directory.name for directory in directories])}
    totals: Counter[str] = Counter()
    for directory in directories:
        case = cases[directory.name]
        truth = json.loads((directory / "truth.json").read_text())
        page = first_page(json.loads((directory / "report.json").read_text()))
        wrong: list[str] = []
        blamed: list[str] = []
        if not is_staged(case, truth):
            totals["not staged"] += 1
            passed, line = False, "NOT STAGED"
        elif case.expect:
            result = score(case.expect, truth, page)
            totals.update({"incidents": 1, **result.criteria, "unrelated findings": result.unrelated})
            passed, wrong, blamed = result.criteria["first"], result.wrong, result.bystanders
            line = "".join(f"{name if is_met else '-':11}" for name, is_met in result.criteria.items())
            line += f"unrelated: {result.unrelated}"
        else:
            alarms = sum(finding.is_alarming for finding in page.findings)
            totals.update({"controls": 1, "controls with alarms": bool(alarms)})
            blamed = blamed_bystanders(truth, page.findings)
            passed = not alarms and not blamed
            line = f"control, alarms: {alarms}, info: {len(page.findings) - alarms}"
        totals["false blame"] += bool(wrong or blamed)
        for bystander in truth.get("bystanders", []):
            totals["bystanders" if bystander["is_staged"] else "bystanders not staged"] += 1
        claims = [f"wrong: {pattern}" for pattern in wrong] + [f"blames: {name}" for name in blamed]
        print("; ".join([f"{case.id:26}{line}", *claims]))
        _print_bystander_problems(truth)
        if verbose or not passed:
            _print_details(truth, page)
    print(", ".join(f"{name}: {count:d}" for name, count in totals.items()))
    failures = totals["not staged"] + totals["controls with alarms"] + totals["false blame"]
    return totals["incidents"] - totals["first"] <= misses_max and not failures
