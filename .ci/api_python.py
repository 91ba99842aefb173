"""Lists the public API of the Python package, for `.ci/semver`."""

import ast
import importlib
import inspect
import sys
from collections.abc import Iterator
from pathlib import Path
from types import FunctionType

PACKAGE = "unum_client"


def facts(workspace: Path) -> Iterator[tuple[str, str]]:
    source = workspace / "client/python/src"
    sys.path.insert(0, str(source))
    for file in (source / PACKAGE).glob("*.py"):
        if file.stem == "__init__" or not file.stem.startswith("_"):
            module = importlib.import_module(f"{PACKAGE}.{file.stem}".removesuffix(".__init__"))
            for name in vars(module).get("__all__") or defined_names(file):
                yield from describe(f"{module.__name__}.{name}", getattr(module, name))


def defined_names(file: Path) -> Iterator[str]:
    """The public names that a module defines, without those that it only imports."""
    for statement in ast.parse(file.read_text()).body:
        match statement:
            case (
                ast.FunctionDef(name=name)
                | ast.ClassDef(name=name)
                | ast.Assign(targets=[ast.Name(id=name)])
                | ast.AnnAssign(target=ast.Name(id=name))
            ) if not name.startswith("_"):
                yield name


def describe(path: str, value: object) -> Iterator[tuple[str, str]]:
    yield path, "exists"
    if isinstance(value, FunctionType):
        yield from ((path, fact) for fact in parameters(value))
    elif isinstance(value, type) and is_own(value):
        yield from ((path, f"subclass of {base.__name__}") for base in value.__mro__[1:] if is_public(base))
        for owner in filter(is_own, value.__mro__):
            yield from ((f"{path}.{name}", "exists") for name in inspect.get_annotations(owner) if name[0] != "_")
            for name, member in vars(owner).items():
                if name[0] != "_" or (name.endswith("__") and isinstance(member, FunctionType)):
                    yield from describe(f"{path}.{name}", getattr(value, name))


def is_own(cls: type) -> bool:
    return cls.__module__.startswith(PACKAGE)


def is_public(cls: type) -> bool:
    """Whether programs can rely on a base class: it is in a public module."""
    return "._" not in cls.__module__ and not cls.__name__.startswith("_")


def parameters(function: FunctionType) -> Iterator[str]:
    """One fact for each way to pass an argument, so that a new optional parameter removes none."""
    required = []
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"accepts any {parameter.kind.description} arguments"
            continue
        if parameter.kind != parameter.KEYWORD_ONLY:
            yield f"accepts {parameter.name} at position {position}"
        if parameter.kind != parameter.POSITIONAL_ONLY:
            yield f"accepts {parameter.name} by keyword"
        if parameter.default is parameter.empty:
            required.append(parameter.name)
        else:
            yield f"{parameter.name} defaults to {parameter.default!r}"
    yield f"needs exactly {{{', '.join(required)}}}"
