//! Imports between the folders of a crate run one way, in the order that ARCHITECTURE.md gives.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::{is_test, read, root, sources, table};

/// The first name after each `prefix` in the code, with `prefix{a::b, c}` counted as `a` and `c`.
pub fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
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

/// A file without its tests and comments.
pub fn code(path: &Path) -> String {
    let text = read(path);
    let lines = text.split("mod tests {").next().unwrap_or_default().lines().map(str::trim_start);
    lines.filter(|line| !line.starts_with("//")).collect()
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
            for used in names_after(&code(&path), &prefix) {
                // A name without a layer is a re-export of the root, which hides where it comes from.
                if used != module && layer_of.get(used).is_none_or(|layer| layer >= own) {
                    faults.push(format!("{} uses {prefix}{used}", path.display()));
                }
            }
        }
    }
    assert!(faults.is_empty(), "imports that do not point to a lower layer: {faults:#?}");
}

/// A cycle may also lead through the files beside them.
#[test]
fn no_two_subfolders_import_each_other() {
    // The folder, the child that imports, and the child that is imported.
    let mut imports = BTreeSet::new();
    for path in sources().into_iter().filter(|path| !is_test(path)) {
        let name = path.with_extension("").to_string_lossy().into_owned();
        let Some((package, inner)) = name.split_once("/src/") else { continue };
        let modules: Vec<_> = inner.split('/').filter(|name| *name != "mod").collect();
        let code = code(&path).replace("super::super::", "up2::").replace("up2::super::", "up3::");
        for (depth, child) in modules.iter().enumerate() {
            let above =
                |end: &str| modules[..depth].iter().map(|name| [name, end].concat()).collect::<String>();
            let relative = ["super::", "up2::", "up3::"].get(modules.len() - depth - 1).unwrap_or(&"up4::");
            for prefix in [&format!("crate::{}", above("::")), *relative] {
                let folder = format!("{package}/src/{}", above("/"));
                let used = names_after(&code, prefix).into_iter();
                imports.extend(used.map(|used| (folder.clone(), (*child).to_owned(), used.to_owned())));
            }
        }
    }
    let reaches = |folder: &str, from: &str, to: &str| {
        let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(child) = open.pop() {
            let next = imports.iter().filter(|import| import.0 == folder && import.1 == child);
            open.extend(next.map(|import| import.2.as_str()).filter(|used| seen.insert(*used)));
        }
        seen.contains(to)
    };
    let mut subfolders: Vec<_> = imports.iter().map(|(folder, child, _)| (folder, child)).collect();
    subfolders.dedup();
    subfolders.retain(|(folder, child)| root().join(folder).join(child).is_dir());
    assert!(subfolders.len() > 100, "only {} folders were found", subfolders.len());
    for (at, (folder, one)) in subfolders.iter().enumerate() {
        for (_, other) in subfolders[..at].iter().filter(|(its, _)| its == folder) {
            let is_cycle = reaches(folder, one, other) && reaches(folder, other, one);
            assert!(!is_cycle, "{folder}: {one} and {other} import each other");
        }
    }
}
