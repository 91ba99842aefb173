"""Lists the public Rust API from rustdoc's JSON, for `.ci/semver`.

Unlike cargo-semver-checks, it follows re-exports from Unum's internal crates, which make up nearly all of unum-client.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

STABLE_CRATES = ["unum_client", "unum_node", "unum_proto", "unum_server"]
# The crate that `unum_proto` re-exports. The released lists have its items under that name.
PROTO_CORE = "unum_proto_core"
FORMAT_VERSION = 57

# Turns Cargo's command for a crate's doctests into one that writes its JSON. RUSTC_BOOTSTRAP in Cargo's own environment
# would rebuild the dependencies.
RUSTDOC = """#!/bin/bash
case "$CARGO_PKG_NAME" in *-tests | *-fuzz) exit ;; esac
kept=()
while [ $# -gt 0 ]; do
    case $1 in --test) ;; --test-*) shift ;; *) kept+=("$1") ;; esac
    shift
done
RUSTC_BOOTSTRAP=1 exec rustdoc "${kept[@]}" -Z unstable-options --output-format json --document-hidden-items \\
    --cap-lints allow --out-dir "$(dirname "$0")"
"""

# Stable Rust cannot name these.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}


@dataclass(frozen=True)
class Item:
    """An item of one of Unum's crates."""

    crate: str
    id: int


def variant(value: Any) -> tuple[str, Any]:
    """Splits a Rust enum in JSON into its variant's name and contents."""
    if isinstance(value, str):
        return value, None
    [(name, contents)] = value.items()
    return name, contents


class Crates:
    """The items of Unum's crates, and the paths under which the stable crates export them."""

    def __init__(self, directory: Path) -> None:
        self.crates = {file.stem: json.loads(file.read_text()) for file in directory.glob("*.json")}
        self.definitions: dict[tuple[str, ...], Item] = {}
        for name, crate in self.crates.items():
            if crate["format_version"] != FORMAT_VERSION:
                sys.exit(f"rustdoc wrote format {crate['format_version']}, not {FORMAT_VERSION}; use Rust 1.95")
            for number, summary in crate["paths"].items():
                if summary["crate_id"] == 0:
                    self.definitions[summary["kind"], *summary["path"]] = Item(name, int(number))
        self.paths: dict[Item, set[str]] = defaultdict(set)
        for name in STABLE_CRATES:
            self.export(name, Item(name, self.crates[name]["root"]))

    def node(self, item: Item) -> Any:
        return self.crates[item.crate]["index"][str(item.id)]

    def inner(self, item: Item) -> tuple[str, Any]:
        return variant(self.node(item)["inner"])

    def resolve(self, crate: str, number: int) -> Item | None:
        """Finds a definition, through aliases that only rename a type. Returns None for a third-party item."""
        summary = self.crates[crate]["paths"].get(str(number))
        item: Item | None = Item(crate, number)
        if summary and summary["crate_id"] != 0:
            key = (summary["kind"], *summary["path"])
            item = self.definitions[key] if summary["path"][0] in self.crates else None
        if item is None or str(item.id) not in self.crates[item.crate]["index"]:
            return None
        kind, inner = self.inner(item)
        if kind == "type_alias" and (target := inner["type"].get("resolved_path")) and not target["args"]:
            return self.resolve(item.crate, target["id"]) or item
        return item

    def impls(self, item: Item) -> list[Any]:
        kind, inner = self.inner(item)
        numbers = inner["impls"] if kind in ("struct", "enum") else []
        return [self.inner(Item(item.crate, number))[1] for number in numbers]

    def parts(self, item: Item) -> tuple[list[Item], bool]:
        """Returns the public fields, the variants or the trait items, and whether users may rely on having all."""
        kind, inner = self.inner(item)
        numbers, is_complete = [], kind in ("enum", "trait", "struct", "variant")
        if kind in ("enum", "trait"):
            numbers = inner["variants" if kind == "enum" else "items"]
        elif kind in ("struct", "variant") and isinstance(inner["kind"], dict):
            shape, body = variant(inner["kind"])
            numbers = body if shape == "tuple" else body["fields"]
            is_complete = None not in body if shape == "tuple" else not body["has_stripped_fields"]
        parts = [Item(item.crate, number) for number in numbers if number is not None]
        return parts, is_complete and "non_exhaustive" not in self.node(item)["attrs"]

    def members(self, item: Item) -> Iterator[tuple[str, Item]]:
        kind, inner = self.inner(item)
        inherent = [number for impl in self.impls(item) if not impl["trait"] for number in impl["items"]]
        numbers = inner["items"] if kind == "module" else inherent
        for member in self.parts(item)[0] + [Item(item.crate, number) for number in numbers]:
            node = self.node(member)
            use = node["inner"].get("use")
            target = self.resolve(item.crate, (use or node)["id"]) or member
            if use and use["is_glob"]:
                yield from self.members(target)
            else:
                # A function can share its name with a module or a field.
                yield (use or node)["name"] + ("()" if self.inner(target)[0] == "function" else ""), target

    def export(self, path: str, item: Item) -> None:
        self.paths[item].add(path)
        if self.inner(item)[0] == "module":
            for name, member in self.members(item):
                self.export(f"{path}::{name}", member)


class Listing:
    """Describes each item under one of its `released` paths, so that a new or a moved export changes no line."""

    def __init__(self, crates: Crates, released: set[str] | None) -> None:
        self.crates = crates
        self.names: dict[Item, str] = {}
        for item, paths in crates.paths.items():
            if known := paths if released is None else paths & released:
                self.names[item] = min(known, key=lambda path: (path.count("::"), path))
        self.exported = set(self.names)
        self.pending = list(self.names)

    def facts(self) -> Iterator[tuple[str, str]]:
        for item in self.exported:
            name = self.names[item]
            yield from ((path, f"same as {name}") for path in self.crates.paths[item] - {name})
        while self.pending:
            item = self.pending.pop()
            yield from self.describe(self.names[item], item, is_exported=item in self.exported)

    def describe(self, path: str, item: Item, *, is_exported: bool) -> Iterator[tuple[str, str]]:
        """A type that is only returned cannot be named, so programs can use just its fields, methods and traits."""
        kind, inner = self.crates.inner(item)
        text = Text(self, item.crate)
        yield path, text.item(kind, inner)
        parts, is_complete = self.crates.parts(item)
        # Generated types follow protobuf's rules, so they may gain fields and variants.
        if is_complete and is_exported and not self.is_generated(item):
            nodes = [self.crates.node(part) for part in parts]
            required = [node["name"] for node in nodes if not node["inner"].get("function", {}).get("has_body")]
            yield path, f"needs exactly {{{', '.join(sorted(required))}}}"
        for impl in self.crates.impls(item):
            is_own = impl["trait"] and not impl["is_negative"] and not impl["blanket_impl"]
            if is_own and (trait := text.path(impl["trait"])) not in UNSTABLE_TRAITS:
                yield path, f"impl {trait}" + ("" if impl["is_synthetic"] else f" for {text.type(impl['for'])}")
        for name, member in self.crates.members(item) if kind != "module" else []:
            if is_exported or self.crates.inner(member)[0] != "variant":
                yield from self.describe(f"{path}::{name}", member, is_exported=is_exported)

    def is_generated(self, item: Item) -> bool:
        span = self.crates.node(item)["span"]
        return item.crate == PROTO_CORE and "/out/" in span["filename"]

    def name(self, crate: str, reference: Any) -> str:
        """The name of a type in a signature. One of Unum's unexported types is queued for a description of its own."""
        item = self.crates.resolve(crate, reference["id"])
        if item is None:
            summary = self.crates.crates[crate]["paths"].get(str(reference["id"]))
            return str(summary["path"][-1] if summary else reference["path"])
        if item not in self.names:
            owner = "unum_proto" if item.crate == PROTO_CORE else item.crate
            self.names[item] = f"{owner}::{self.crates.node(item)['name']}"
            self.pending.append(item)
        return self.names[item]


@dataclass(frozen=True)
class Text:
    """Writes signatures like Rust, so that a recorded list does not depend on rustdoc's format."""

    listing: Listing
    crate: str

    def item(self, kind: str, inner: Any) -> str:
        match kind:
            case "function":
                flags = [flag[3:] for flag in ("is_async", "is_unsafe") if inner["header"][flag]]
                return " ".join([*flags, self.generics("fn", inner["generics"], self.call(inner["sig"]))])
            case "struct_field":
                return f"field: {self.type(inner)}"
            case "constant" | "assoc_const" | "static":
                return f"{'static' if kind == 'static' else 'const'}: {self.type(inner['type'])}"
            case "type_alias":
                return self.generics("type", inner["generics"], f" = {self.type(inner['type'])}")
            case "trait" | "assoc_type":
                keyword = "dyn trait" if inner.get("is_dyn_compatible") else kind
                return self.generics(keyword, inner["generics"], self.bounds(inner["bounds"], ": "))
            case "struct" | "enum":
                return self.generics(kind, inner["generics"], "")
            case "variant":
                return f"{variant(inner['kind'])[0]} variant"
            case "module" | "macro" | "use" | "extern_crate":
                return kind
        raise ValueError(f"unknown kind of item: {kind}")

    def call(self, signature: Any) -> str:
        return self.inputs((parameter for _, parameter in signature["inputs"]), signature["output"])

    def inputs(self, inputs: Iterable[Any], output: Any) -> str:
        return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")

    def generics(self, keyword: str, generics: Any, rest: str) -> str:
        names, predicates = [], []
        for parameter in generics["params"]:
            _, details = variant(parameter["kind"])
            # An `impl Trait` argument appears in the signature too.
            if not details.get("is_synthetic"):
                names.append(parameter["name"] + self.bounds(details.get("bounds", []), ": "))
        for kind, predicate in map(variant, generics["where_predicates"]):
            if kind == "bound_predicate":
                predicates.append(self.type(predicate["type"]) + self.bounds(predicate["bounds"], ": "))
            else:
                predicates.append(f"{predicate['lifetime']}: {' + '.join(predicate['outlives'])}")
        where = f" where {', '.join(predicates)}" if predicates else ""
        return keyword + (f"<{', '.join(names)}>" if names else "") + rest + where

    def bounds(self, bounds: list[Any], prefix: str) -> str:
        def text(kind: str, bound: Any) -> str:
            if kind == "trait_bound":
                return ("?" if bound["modifier"] == "maybe" else "") + self.path(bound["trait"])
            return f"use<{', '.join(variant(captured)[1] for captured in bound)}>" if kind == "use" else str(bound)

        return prefix + " + ".join(sorted(text(*variant(bound)) for bound in bounds)) if bounds else ""

    def path(self, reference: Any) -> str:
        name = self.listing.name(self.crate, reference)
        if not reference["args"]:
            return name
        kind, arguments = variant(reference["args"])
        if kind == "parenthesized":
            return name + self.inputs(arguments["inputs"], arguments["output"])
        texts = [self.argument(argument) for argument in arguments["args"]]
        for constraint in arguments["constraints"]:
            kind, binding = variant(constraint["binding"])
            value = f" = {self.argument(binding)}" if kind == "equality" else self.bounds(binding, ": ")
            texts.append(constraint["name"] + value)
        return name + (f"<{', '.join(texts)}>" if texts else "")

    def argument(self, argument: Any) -> str:
        kind, value = variant(argument)
        return self.type(value) if kind == "type" else str(value if kind == "lifetime" else value["expr"])

    def type(self, described: Any) -> str:
        kind, value = variant(described)
        match kind:
            case "generic" | "primitive":
                return str(value)
            case "resolved_path":
                return self.path(value)
            case "borrowed_ref":
                lifetime = f"{value['lifetime']} " if value["lifetime"] else ""
                return f"&{lifetime}{'mut ' if value['is_mutable'] else ''}{self.type(value['type'])}"
            case "tuple":
                return self.inputs(value, None)
            case "slice":
                return f"[{self.type(value)}]"
            case "array":
                return f"[{self.type(value['type'])}; {value['len']}]"
            case "impl_trait":
                return self.bounds(value, "impl ")
            case "dyn_trait":
                traits = sorted(self.path(bound["trait"]) for bound in value["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, value["lifetime"]]))
            case "function_pointer":
                return "fn" + self.call(value["sig"])
            case "qualified_path":
                return f"{self.type(value['self_type'])}::{value['name']}"
        raise ValueError(f"unknown kind of type: {kind}")


def document(workspace: Path) -> Crates:
    """Runs rustdoc on each library. Unlike `cargo doc`, this compiles nothing after the tests have been built."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", workspace / "target")).resolve()
    target.mkdir(parents=True, exist_ok=True)
    # The temporary directory may not allow executables.
    with tempfile.TemporaryDirectory(dir=target) as directory:
        wrapper = Path(directory, "rustdoc")
        wrapper.write_text(RUSTDOC)
        wrapper.chmod(0o755)
        command = ["cargo", "test", "--locked", "--workspace", "--doc"]
        subprocess.run(command, cwd=workspace, env=os.environ | {"RUSTDOC": str(wrapper)}, check=True)
        return Crates(Path(directory))
