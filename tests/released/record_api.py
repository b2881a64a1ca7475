"""record_api.py OUT.rs.gz CRATE.json...: writes Rust that uses every public item of these crates, one to a line.

The result compiles only while each path resolves, each function accepts and returns the same types, each field, variant
and trait implementation is there, and nothing was added that breaks a literal, a match or an implementation of a trait.
It is recorded once for each release, because rustdoc's JSON is unstable. This reads format 57, of Rust 1.95.
"""

import gzip
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from signatures import Crate, Json, Private, angled, tagged

HEADER = """#![recursion_limit = "256"]
use std::marker::PhantomData as Is; fn is<T: ?Sized>(_: &T) -> Is<T> { Is } fn send<T: Send>(t: T) -> T { t }"""
NO_BOUNDS = {"Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone", "Drop", "ComposeSchema"}
# These promise no stable interface, so their items count only where another crate exports them.
INTERNAL_CRATES = {"tensor_tools"}


def head(declared: list[str], clauses: list[str], inputs: str, output: str = "()", name: str = "f") -> str:
    parameters = angled(sorted(declared, key=lambda parameter: not parameter.startswith("'")))
    return f"fn {name}{parameters}({inputs}) -> {output}" + (f" where {', '.join(clauses)}" if clauses else "")


def call(crate: Crate, path: str, function: Json, declared: list[str], clauses: list[str]) -> str:
    """A function of the same signature that calls this one."""
    own, names, own_clauses = crate.generics(function["generics"])
    inputs, header = function["sig"]["inputs"], function["header"]
    # Elision works differently without `self`, so the lifetime that the result borrows gets a name.
    crate.elided = "'s"
    output = crate.type(function["sig"]["output"])
    borrows_self = bool(inputs) and inputs[0][0] == "self" and "borrowed_ref" in inputs[0][1]
    typed = []
    for n, (_, kind) in enumerate(inputs):
        crate.elided = "'s" if "'s" in output.replace("'static", "") and (n == 0 or not borrows_self) else ""
        typed.append(f"a{n}: {crate.type(kind)}")
    crate.elided = ""
    declared = [*declared, *own, *["'s"] * any("'s" in text.replace("'static", "") for text in typed)]
    types = angled(name for name in names if not name.startswith("'"))
    body = f"{path}{types and '::' + types}({', '.join(f'a{n}' for n in range(len(inputs)))})"
    # The JSON does not say whether a future is Send. Ours are, unless that depends on the caller's types.
    if header["is_async"] and all(p.startswith("'") for p in declared) and "impl " not in "".join(typed):
        body = f"send({body})"
    keywords = "".join(f"{word} " for word in ("const", "async", "unsafe") if header[f"is_{word}"])
    signature = head(declared, clauses + own_clauses, ", ".join(typed), output)
    return f"{keywords}{signature} {{ {body}{'.await' * header['is_async']} }}"


def member(crate: Crate, path: str, item: Json, declared: list[str], clauses: list[str]) -> Iterator[str]:
    kind, it = tagged(item["inner"])
    try:
        if kind == "function":
            yield call(crate, path, it, declared, clauses)
        elif kind in ("constant", "assoc_const", "static"):
            yield f"{head(declared, clauses, '')} {{ let t = is(&{path}); let _: Is<{crate.type(it['type'])}> = t; }}"
    except Private as private:
        crate.elided = ""
        print(f"no signature for {path}: users cannot name {private}", file=sys.stderr)
        yield f"{head(declared, clauses, '')} {{ let _ = {path}; }}"


def arm(crate: Crate, path: str, shape: Json, is_open: bool) -> str:
    """A match arm that states the type of each public field."""
    kind, it = tagged(shape)
    numbers = it if kind == "tuple" else it["fields"] if it else []
    is_open |= None in numbers or (kind != "tuple" and bool(it) and it["has_stripped_fields"])
    fields = [crate.item(number) for number in numbers if number is not None]
    checks = []
    for field in fields:
        with suppress(Private):
            checks.append(f"let t = is(_{field['name']}); let _: Is<{crate.type(field['inner']['struct_field'])}> = t;")
    if kind == "tuple" and not is_open:
        pattern = f"({', '.join('_' + field['name'] for field in fields)})"
    elif it or is_open:
        pattern = f" {{ {''.join(field['name'] + ': _' + field['name'] + ', ' for field in fields)}{'..' * is_open} }}"
    else:
        pattern = ""
    return f"{path}{pattern} => {{ {' '.join(checks)} }}"


def data_type(crate: Crate, path: str, item: Json) -> Iterator[str]:
    kind, it = tagged(item["inner"])
    declared, names, clauses = crate.generics(it["generics"])
    crate.this, is_open = path + angled(names), "non_exhaustive" in item["attrs"]
    start = f"{head(declared, clauses, f'x: &{crate.this}')} {{ match x {{"
    if kind == "struct":
        yield f"{start} {arm(crate, path, it['kind'], is_open)} }} }}"
    else:
        variants = [crate.item(number) for number in it["variants"]]
        arms = [
            arm(crate, f"{path}::{v['name']}", v["inner"]["variant"]["kind"], "non_exhaustive" in v["attrs"])
            for v in variants
        ]
        arms += ["_ => {}"] * (is_open or it["has_stripped_variants"])
        yield (
            f"{start}\n    " + "\n    ".join(arms) + "\n} }"
            if arms
            else f"{head(declared, clauses, f'x: {crate.this}')} {{ match x {{}} }}"
        )
    yield from implementations(crate, it["impls"])


def implementations(crate: Crate, numbers: list[int]) -> Iterator[str]:
    traits: dict[tuple[str, str], list[str]] = {}
    for it in (crate.item(number)["inner"]["impl"] for number in numbers):
        if it["blanket_impl"] or it["is_negative"] or (it["trait"] and crate.key(it["trait"]["id"])[-1] in NO_BOUNDS):
            continue
        try:
            crate.elided = "'i"
            crate.this = crate.type(it["for"])
            trait = crate.path(it["trait"]) if it["trait"] else ""
            declared, _, clauses = crate.generics(it["generics"])
        except Private:
            continue
        finally:
            crate.elided = ""
        declared += ["'i"] * ("'i" in crate.this + trait)
        if trait:
            traits.setdefault((head(declared, clauses, "", "@"), crate.this), []).append(trait)
        else:
            for item in map(crate.item, it["items"]):
                yield from member(crate, f"<{crate.this}>::{item['name']}", item, declared, clauses)
    for (signature, this), names in traits.items():
        yield signature.replace("@", f"Is<impl ?Sized + {' + '.join(names)}>") + f" {{ Is::<{this}> }}"


def trait(crate: Crate, path: str, it: Json) -> Iterator[str]:
    declared, names, clauses = crate.generics(it["generics"])
    full, items = path + angled(names), [crate.item(number) for number in it["items"]]
    crate.this = "This"
    for item in items:
        yield from member(crate, f"<This as {full}>::{item['name']}", item, [*declared, f"This: {full}"], clauses)
    if it["is_dyn_compatible"] and all("function" in item["inner"] for item in items):
        yield head(declared, clauses, f"_: &dyn {full}") + " {}"
    yield from implementations(crate, it["implementations"])

    # A user's implementation, with only what was required. A blanket implementation leaves no room for one.
    if any("generic" in crate.item(number)["inner"]["impl"]["for"] for number in it["implementations"]):
        return
    crate.this, required = "Self", []
    try:
        for item in items:
            (kind, inner), name = tagged(item["inner"]), item["name"]
            if kind == "function" and not inner["has_body"]:
                own, _, own_clauses = crate.generics(inner["generics"])
                inputs = (f"{'self' if n == 'self' else '_'}: {crate.type(t)}" for n, t in inner["sig"]["inputs"])
                output = crate.type(inner["sig"]["output"])
                body = "async { loop {} }" if output.startswith("impl std::future::Future") else "loop {}"
                keyword = "async " * inner["header"]["is_async"]
                required.append(f"{keyword}{head(own, own_clauses, ', '.join(inputs), output, name)} {{ {body} }}")
            elif kind == "assoc_type":
                required.append(f"type {name} = This::{name};")
            elif kind == "assoc_const" and inner["value"] is None:
                required.append(f"const {name}: {crate.type(inner['type'])} = This::{name};")
        clauses = [*clauses, f"Self: {crate.bounds(it['bounds'])}"]
    except Private:
        return  # sealed
    start = f"impl{angled([*declared, f'This: {full}'])} {full} for Own<This> where {', '.join(clauses)}"
    yield "\n    ".join([f"struct Own<This>(This); {start} {{", *required]) + "\n}"


def uses(crate: Crate, item: Json, paths: list[str]) -> Iterator[str]:
    kind, it = tagged(item["inner"])
    if kind in ("struct", "enum", "type_alias"):
        declared, names, clauses = crate.generics(it["generics"])
        first, *others = (path + angled(names) for path in paths)
        for other in others + ([crate.type(it["type"])] if kind == "type_alias" else []):
            yield head(declared, clauses, f"x: Is<{first}>", f"Is<{other}>") + " { x }"
    if kind in ("struct", "enum"):
        yield from data_type(crate, paths[0], item)
    elif kind == "trait":
        yield from trait(crate, paths[0], it)
    else:
        for path in paths:
            yield from member(crate, path, item, [], [])


def main(out: str, *files: str) -> None:
    public: dict[tuple[str, ...], list[str]] = {}
    crates = [Crate(Path(file), public) for file in sorted(files)]
    defined = {
        c.key(i["id"]): (c, i)
        for c in crates
        for n, i in c.json["index"].items()
        if n in c.json["paths"] and i["crate_id"] == 0
    }

    def walk(crate: Crate, module: Json, prefix: str) -> None:
        for item in map(crate.item, module["inner"]["module"]["items"]):
            use = item["inner"].get("use")
            key = crate.key(use["id"] if use else item["id"])
            path = prefix if use and use["is_glob"] else f"{prefix}::{(use or item)['name']}"
            if path != prefix:
                public.setdefault(key, []).append(path)
            if key[0] == "module" and key in defined:
                walk(*defined[key], path)

    for crate in crates:
        root = crate.item(crate.json["root"])
        if root["name"] not in INTERNAL_CRATES:
            walk(crate, root, root["name"])
    for key, paths in public.items():
        paths.sort(key=lambda path: (not path.startswith(f"{key[1]}::"), path.count("::"), path))
    lines = [HEADER]
    for key, paths in sorted(public.items()):
        lines += [f"use {path} as _;" for path in paths]
        if key in defined:
            lines += [f"const _: () = {{ {code} }};" for code in uses(*defined[key], paths)]
        elif key[1].startswith("tensor_"):
            print(f"no signature for {paths[0]}: it is in none of these files", file=sys.stderr)
    Path(out).write_bytes(gzip.compress("\n".join([*lines, ""]).encode(), mtime=0))
    print(f"{sum(map(len, public.values()))} paths, {len(lines)} checks")


if __name__ == "__main__":
    main(*sys.argv[1:])
