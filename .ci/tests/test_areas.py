"""Tests how `.ci/areas` assigns tests to areas."""

import runpy
from pathlib import Path

import pytest

SCRIPT = runpy.run_path(str(Path(__file__).parent.parent / "areas"))
TESTS = [SCRIPT["Test"]("package::binary", name, "default") for name in ("sdk::a", "sdk_node::b")]


def test_innermost_whole_module_decides():
    assert list(SCRIPT["assign"](TESTS, {"x": ["binary::sdk"], "y": ["binary"]}).values()) == ["x", "y"]


@pytest.mark.parametrize(
    ("areas", "problem"),
    [
        ({"x": ["binary::sdk"]}, "binary::sdk_node::b has no area"),
        ({"x": ["binary"], "y": ["binary"]}, "binary is in both x and y"),
        ({"x": ["binary", "binary::renamed"]}, "binary::renamed has no tests"),
    ],
)
def test_gaps_overlaps_and_outdated_modules_are_refused(areas, problem):
    with pytest.raises(SystemExit, match=problem):
        SCRIPT["assign"](TESTS, areas)
