"""Tests `.ci/freshness` with the real Cargo, on a tiny workspace."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
FILES = {
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["app"]\n',
    "app/Cargo.toml": '[package]\nname = "unum-app"\nedition = "2024"\n',
    "app/src/main.rs": """fn main() {
        let _ = option_env!("INSTA_WORKSPACE_ROOT");
        print!("{}{}", include_str!("own text"), include_str!("../../shared"));
    }""",
    "app/src/own text": "a",
    "shared": "a",
}


class Clone:
    def __init__(self, root):
        self.root = root
        self.target = root.parent / "target"
        for name in (".cargo", ".ci"):
            shutil.copytree(ROOT / name, root / name)
        for name, text in FILES.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)

    def cargo(self, **variables):
        """Returns the program's output, and whether it was compiled."""
        env = os.environ | {"CARGO_TARGET_DIR": str(self.target)} | variables
        done = subprocess.run(["cargo", "run", "--offline"], cwd=self.root, env=env, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout, "Compiling" in done.stderr

    def gate(self):
        subprocess.run([self.root / ".ci/freshness", self.target], check=True)
        return self.cargo()


@pytest.fixture
def built(tmp_path):
    clone = Clone(tmp_path / "first")
    assert clone.cargo() == ("aa", True)
    return clone


def test_fresh_clones_compile_nothing_and_then_notice_their_own_edits(built, tmp_path):
    assert built.gate() == ("aa", False)
    for name in ("first clone", "third"):
        clone = Clone(tmp_path / name)
        assert clone.gate() == ("aa", False)
    (clone.root / "shared").write_text("b")
    assert clone.cargo() == ("ab", True)


@pytest.mark.parametrize(("name", "expected"), [("app/src/own text", "ba"), ("shared", "ab")])
def test_edit_with_an_old_time_is_compiled(built, name, expected):
    (built.root / name).write_text("b")
    os.utime(built.root / name, (1, 1))
    assert built.cargo() == ("aa", False)
    assert built.gate() == (expected, True)


@pytest.mark.parametrize("variables", [{}, {"RUSTC_WRAPPER": ""}])
def test_later_build_of_other_sources_is_not_reused(built, variables):
    source = built.root / "app/src/own text"
    source.write_text("b")
    assert built.cargo(**variables) == ("ba", True)
    source.write_text("a")
    assert built.gate() == ("aa", True)


def test_build_of_another_clone_with_other_sources_is_not_reused(built, tmp_path):
    other = Clone(tmp_path / "other")
    (other.root / "app/src/own text").write_text("b")
    assert other.cargo() == ("ba", True)
    assert built.gate() == ("aa", True)
