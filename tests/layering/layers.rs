//! Imports between the folders of a crate run one way, in the order that ARCHITECTURE.md gives.

use std::collections::BTreeMap;

use crate::{is_test, read, sources, table};

/// The first name after each `prefix` in the code, with `prefix{a::b, c}` counted as `a` and `c`.
fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let name = |text: &'a str| {
        text.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
    };
    let mut names = Vec::new();
    for rest in code.split(prefix).skip(1) {
        let mut depth = 0;
        for (at, c) in rest.char_indices() {
            match c {
                '{' => depth += 1,
                '}' => depth -= 1,
                _ => {}
            }
            match (depth, c) {
                (0, _) => break,
                (1, '{' | ',') => names.push(name(&rest[at + 1..])),
                _ => {}
            }
        }
        names.push(name(rest));
    }
    names.retain(|name| !name.is_empty());
    names
}

#[test]
fn grouped_and_inline_paths_are_both_seen() {
    let code = "use crate::{a::{x, y}, b,}; fn f() { crate::c::g(1, 2) }";
    assert_eq!(names_after(code, "crate::"), ["a", "b", "c"]);
}

#[test]
fn modules_import_only_from_lower_layers() {
    let mut faults = Vec::new();
    for (folder, layers) in table(&read("ARCHITECTURE.md"), "folder", "layers") {
        let layer_of: BTreeMap<&str, usize> = layers
            .split('<')
            .enumerate()
            .flat_map(|(layer, modules)| modules.split(',').map(move |module| (module.trim(), layer)))
            .collect();
        let prefix = format!("crate{}::", folder.split_once("src").unwrap().1.replace('/', "::"));
        for path in sources().into_iter().filter(|path| path.starts_with(&folder) && !is_test(path)) {
            let inner = path.strip_prefix(&folder).unwrap().with_extension("");
            let module = inner.iter().next().unwrap().to_str().unwrap();
            if ["lib", "main", "mod"].contains(&module) {
                continue;
            }
            let own = layer_of.get(module).unwrap_or_else(|| panic!("{folder}/{module} has no layer"));
            let text = read(&path);
            let lines = text.split("mod tests {").next().unwrap_or_default().lines();
            let code: String = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            for used in names_after(&code, &prefix) {
                // A name without a layer is a re-export of the root, which hides where it comes from.
                if used != module && layer_of.get(used).is_none_or(|layer| layer >= own) {
                    faults.push(format!("{} uses {prefix}{used}", path.display()));
                }
            }
        }
    }
    assert!(faults.is_empty(), "imports that do not point to a lower layer: {faults:#?}");
}
