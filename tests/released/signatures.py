"""Turns the types in rustdoc's JSON back into source code, with public paths."""

import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

Json = Any
# rustdoc names a foreign item by the module that defines it, which is often private. These rules give a public path.
FOREIGN = [
    (r"(?:core|alloc|std)::(\w+)::(?:.*::)?(\w+)", r"std::\1::\2"),
    (r"serde_core::(?:.*::)?(\w+)", r"serde::\1"),
    (r"clap_builder::.*::(\w+)", r"clap::\1"),
    (r"futures_core::(.*)", r"futures_util::\1"),
    (r"(tokio::sync::\w+|tokio::\w+|parquet::errors|toml::de|zip::result)::(?:.*::)?(\w+)", r"\1::\2"),
    (r"(\w+)::(?:.*::)?(\w+)", r"\1::\2"),
]


class Private(Exception):
    """A signature holds a type that users cannot name."""


def tagged(value: Json) -> tuple[str, Json]:
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    inside = ", ".join(parts)
    return f"<{inside}>" if inside else ""


class Crate:
    """One crate's JSON, and its types as source code."""

    def __init__(self, file: Path, public: dict[tuple[str, ...], list[str]]) -> None:
        self.json, self.public = json.loads(file.read_text()), public
        self.this, self.elided = "Self", ""

    def item(self, number: int) -> Json:
        return self.json["index"][str(number)]

    def key(self, number: int) -> tuple[str, ...]:
        """What identifies an item in the JSON of every crate."""
        entry = self.json["paths"][str(number)]
        return (entry["kind"], *entry["path"])

    def path(self, path: Json) -> str:
        if str(path["id"]) not in self.json["paths"]:  # hidden from the documentation
            raise Private(path["path"])
        key = self.key(path["id"])
        name = "::".join(key[1:])
        if key in self.public:
            name = self.public[key][0]
        elif name.startswith("tensor_"):
            raise Private(name)
        else:
            name = next(re.sub(pattern, to, name) for pattern, to in FOREIGN if re.fullmatch(pattern, name))
        return name + self.arguments(path.get("args"))

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, it = tagged(arguments)
        if kind == "parenthesized":
            return self.callable(it["inputs"], it["output"])
        parts = [self.term(argument) for argument in it["args"]]
        for constraint in it["constraints"]:
            kind, to = tagged(constraint["binding"])
            parts.append(constraint["name"] + (f" = {self.term(to)}" if kind == "equality" else f": {self.bounds(to)}"))
        return angled(parts)

    def callable(self, inputs: list[Json], output: Json) -> str:
        outer, self.elided = self.elided, ""
        text = f"({', '.join(map(self.type, inputs))}) -> {self.type(output)}"
        self.elided = outer
        return text

    def term(self, term: Json) -> str:
        kind, it = tagged(term)
        if kind == "lifetime":
            return self.elided if it == "'_" and self.elided else str(it)
        return self.type(it) if kind == "type" else str(it["expr"])

    def binder(self, parameters: list[Json]) -> str:
        return f"for{angled(p['name'] for p in parameters)} " if parameters else ""

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, it in map(tagged, bounds):
            if kind == "trait_bound":
                parts.append(
                    self.binder(it["generic_params"]) + "?" * (it["modifier"] == "maybe") + self.path(it["trait"])
                )
            elif kind == "outlives":
                parts.append(self.term({"lifetime": it}))
        return " + ".join(parts)

    def type(self, value: Json) -> str:
        kind, it = tagged(value or {"tuple": []})
        match kind:
            case "resolved_path":
                return self.path(it)
            case "generic" | "primitive":
                return {"Self": self.this, "never": "!"}.get(it, str(it))
            case "tuple":
                return "(" + "".join(f"{self.type(part)}," for part in it) + ")"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref":
                lifetime = self.elided if it["lifetime"] in (None, "'_") else it["lifetime"]
                target = self.type(it["type"])
                return f"&{lifetime} {'mut ' * it['is_mutable']}" + (f"({target})" if " + " in target else target)
            case "impl_trait":
                return f"impl {self.bounds(it)}"
            case "dyn_trait":
                traits = [self.binder(part["generic_params"]) + self.path(part["trait"]) for part in it["traits"]]
                return "dyn " + " + ".join(
                    traits + ([self.term({"lifetime": it["lifetime"]})] if it["lifetime"] else [])
                )
            case "function_pointer":
                inputs = [part for _, part in it["sig"]["inputs"]]
                return self.binder(it["generic_params"]) + "fn" + self.callable(inputs, it["sig"]["output"])
            case "qualified_path":
                trait = f" as {self.path(it['trait'])}" if it["trait"] and it["trait"]["path"] else ""
                return f"<{self.type(it['self_type'])}{trait}>::{it['name']}{self.arguments(it['args'])}"
        raise NotImplementedError(kind)

    def generics(self, *all_generics: Json) -> tuple[list[str], list[str], list[str]]:
        """The parameters' declarations, their names, and the where clauses."""
        declared, names, clauses = [], [], []
        for generics in all_generics:
            for parameter in generics["params"]:
                name, (kind, it) = parameter["name"], tagged(parameter["kind"])
                if kind == "lifetime":
                    declared.append(f"{name}: {' + '.join(it['outlives'])}" if it["outlives"] else name)
                elif kind == "const":
                    declared.append(f"const {name}: {self.type(it['type'])}")
                elif it["is_synthetic"]:
                    continue
                else:
                    declared.append(f"{name}: {self.bounds(it['bounds'])}" if it["bounds"] else name)
                names.append(name)
            for kind, it in map(tagged, generics["where_predicates"]):
                if kind == "bound_predicate":
                    clauses.append(
                        f"{self.binder(it['generic_params'])}{self.type(it['type'])}: {self.bounds(it['bounds'])}"
                    )
                else:
                    clauses.append(f"{it['lifetime']}: {' + '.join(it['outlives'])}")
        return declared, names, clauses
