"""Errors and warnings in a form that programs can act on."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Diagnostic:
    """An error or a warning. Branch on its `code`, which docs/reference/CODES.md lists; its texts may change."""

    code: str
    level: str
    message: str
    hint: str | None = None
    position: tuple[int, int] | None = None
    node: str | None = None
    table: str | None = None


def decode_diagnostic(sent: Mapping[str, Any]) -> Diagnostic:
    position = tuple(sent["position"]) if "position" in sent else None
    texts = (sent["code"], sent["level"], sent["message"], sent.get("hint"))
    return Diagnostic(*texts, position, sent.get("node"), sent.get("table"))


def decode_warnings(result: Mapping[str, Any]) -> list[Diagnostic]:
    """A result without warnings has no `diagnostics`."""
    return [decode_diagnostic(sent) for sent in result.get("diagnostics", ())]
