//! Each kernel has one folder, with its operations and a reference that is independent of them.

use tensor_kernels::BackendKind;
use tensor_kernels::internal::OPERATIONS;

use crate::layers::{code, names_after};
use crate::{root, sources};

const KERNELS: [&str; 5] = ["dense", "sparse", "conflict", "kmeans", "convert"];
/// The operations for which all backends run the same code.
const WITHOUT_REFERENCE: [&str; 3] = ["check_regions", "independent_set", "kmeans_stream"];

fn module_exists(module: &str) -> bool {
    root().join(format!("{module}.rs")).exists() || root().join(module).join("mod.rs").exists()
}

/// An operation's module and that of its reference. A name does not repeat its folder: `dense_join` is `dense/join`.
fn modules_of(operation: &str) -> Option<(String, String)> {
    for whole_folder in [format!("kernels/src/{operation}"), format!("kernels/src/simd/{operation}")] {
        let reference = format!("{whole_folder}/reference");
        if module_exists(&reference) {
            return Some((whole_folder, reference));
        }
    }
    for kernel in KERNELS {
        let name = operation.trim_prefix(&format!("{kernel}_"));
        let module = format!("kernels/src/{kernel}/{name}");
        if module_exists(&module) {
            return Some((module, format!("kernels/src/{kernel}/reference/{name}")));
        }
    }
    None
}

#[test]
fn every_operation_of_the_catalogue_is_where_its_name_says() {
    for operation in OPERATIONS {
        let name = operation.name;
        let (module, reference) =
            modules_of(name).unwrap_or_else(|| panic!("no kernel has a module for {name}"));

        let mut companions = vec![format!("tests/agreement/{name}")];
        if !WITHOUT_REFERENCE.contains(&name) {
            companions.push(reference);
        }
        // On a device, `all_pairs` is a sparse join.
        if operation.backends.contains(&BackendKind::Gpu) && name != "all_pairs" {
            companions.push(format!("kernels/src/gpu/{name}"));
        }
        for companion in companions {
            assert!(module_exists(&companion), "{module} lacks {companion}");
        }
    }
}

/// The fast modules that this code names. It may use references, and items that a kernel's root defines or exports.
fn fast_imports(code: &str) -> Vec<String> {
    let mut found = Vec::new();
    if code.contains("super::super") {
        found.push("super::super".to_owned());
    }
    for folder in names_after(code, "crate::") {
        if KERNELS.contains(&folder) {
            for name in names_after(code, &format!("{folder}::")) {
                if name != "reference" && module_exists(&format!("kernels/src/{folder}/{name}")) {
                    found.push(format!("{folder}::{name}"));
                }
            }
        } else if !["platform", "types", "exact"].contains(&folder) {
            found.push(folder.to_owned());
        }
    }
    found
}

#[test]
fn imports_of_fast_code_are_seen() {
    let code = "use crate::simd::tile; use crate::dense::{bands, reference}; use crate::exact::Sum;";
    assert_eq!(fast_imports(code), ["simd", "dense::bands"]);
}

#[test]
fn references_import_no_fast_code() {
    for kernel in KERNELS {
        let folder = format!("kernels/src/{kernel}/reference");
        assert!(module_exists(&folder), "{kernel} has no reference");
        for path in sources().iter().filter(|path| path.starts_with(&folder)) {
            let found = fast_imports(&code(path));
            assert!(found.is_empty(), "{} uses {found:?}", path.display());
        }
    }
}
