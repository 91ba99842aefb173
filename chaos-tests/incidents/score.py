"""Matches the first page of a report against a case's patterns. README.md defines the criteria."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from .case import Expect
from .truth import Truth, session_pattern

# Queries, generic text, and fields whose digits could match by chance.
IGNORED_KEYS = {
    *("sql", "hint", "ruled_out", "not_checked", "next_steps", "id", "title", "severity", "impact", "grade"),
    *("digest", "onset", "started_at", "last_seen", "time", "from", "to", "reference"),
}
DATABASE_NODES = ("postgres", "mysql", "redis")
MACHINE_RULES = ("cpu_", "memory_", "disk_", "clock_")


@dataclass(frozen=True)
class Finding:
    # What it states as fact.
    text: str
    # The same with its changes and possible causes.
    full_text: str
    # Its cause, chain and next steps.
    blame: str
    is_alarming: bool


@dataclass(frozen=True)
class Page:
    """The report's findings, followed by those of rules, and the list of changes."""

    findings: list[Finding]
    changes: list[str]


@dataclass(frozen=True)
class Score:
    criteria: dict[str, bool]
    unrelated: int
    wrong: list[str]
    bystanders: list[str]


def _words(value: object) -> str:
    if isinstance(value, dict):
        return _words([inner for key, inner in value.items() if key not in IGNORED_KEYS])
    if isinstance(value, list):
        return " | ".join(filter(None, map(_words, value)))
    return value.replace("`", "").replace('"', "") if isinstance(value, str) else ""


def _is_possibility(part: dict[str, Any]) -> bool:
    return part.get("grade") == "coincident" or str(part.get("text")).startswith("Possibly")


def _finding(finding: dict[str, Any]) -> Finding:
    runner_up = finding.get("runner_up")
    facts = {
        **finding,
        **{key: [part for part in finding[key] if not _is_possibility(part)] for key in ("chain", "details")},
        "runner_up": None if runner_up and _is_possibility(runner_up) else runner_up,
        "changes": None,
    }
    steps = [[step["text"], step["sql"]] for step in finding["next_steps"]]
    blame = _words([finding["cause"], finding["chain"], steps])
    return Finding(_words(facts), _words(finding), blame, is_alarming=finding["severity"] != "info")


def first_page(report: dict[str, Any]) -> Page:
    findings = [_finding(finding) for finding in report["findings"]]
    tables = [table for section in report["sections"] for table in section["tables"] if table["id"] == "rule_findings"]
    for row in (row for table in tables for row in table["rows"]):
        if (row.get("node") or "").startswith(DATABASE_NODES) and not row["rule"].startswith(MACHINE_RULES):
            text = "rule " + _words([row.get(key) for key in ("rule", "node", "item", "value")])
            findings.append(Finding(text, text, blame="", is_alarming=True))
    return Page(findings, [_words(change) for change in report["changes"]])


def _expand(pattern: str, truth: Truth) -> str:
    pattern = re.sub(r"\{session:(\w+)\}", lambda match: session_pattern(truth["sessions"][match[1]]), pattern)
    return re.sub(r"\{node:(\w+)\}", lambda match: truth["nodes"][match[1]].partition("/")[2], pattern)


def _matches(pattern: str, text: str) -> bool:
    return bool(re.search(pattern, text, re.IGNORECASE | re.DOTALL))


def blamed_bystanders(truth: Truth, findings: list[Finding]) -> list[str]:
    """The bystanders in the first finding's cause, chain or next steps."""
    staged = [bystander for bystander in truth.get("bystanders", []) if bystander["is_staged"]]
    return [bystander["name"] for bystander in staged if findings and _matches(bystander["pattern"], findings[0].blame)]


def score(expect: Expect, truth: Truth, page: Page) -> Score:
    def matching(patterns: Sequence[str], text: str) -> list[str]:
        return [pattern for pattern in patterns if _matches(_expand(pattern, truth), text)]

    def has_all(patterns: Sequence[str], text: str) -> bool:
        return len(matching(patterns, text)) == len(patterns)

    findings = [
        finding for finding in page.findings if not (expect.staging and matching([expect.staging], finding.text))
    ]
    whole = " | ".join([finding.full_text for finding in findings] + page.changes)
    detected = any(matching([expect.symptom], finding.text) for finding in findings)
    named = detected and has_all(expect.culprit, whole)
    wrong = matching(expect.wrong, findings[0].blame) if findings else []
    bystanders = blamed_bystanders(truth, findings)
    is_eligible = named and not wrong and not bystanders
    first = is_eligible and has_all(expect.culprit, findings[0].text)
    related = [expect.symptom, *expect.culprit, *expect.also]
    return Score(
        criteria={
            "detected": detected,
            "named": named,
            "first": first,
            "possible": is_eligible and not first and has_all(expect.culprit, findings[0].full_text),
            "actionable": named and has_all(expect.evidence, whole),
        },
        unrelated=sum(not matching(related, finding.text) for finding in findings),
        wrong=wrong,
        bystanders=bystanders,
    )
