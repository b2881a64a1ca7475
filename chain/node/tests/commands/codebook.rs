//! `codebook` and `drift` on a directory.

use serde_json::{Value, json};

use crate::workdir::Workdir;

/// Near the first or the second axis, in turn. From row 60 on, the last component is corrupted.
fn rows() -> Vec<[f32; 3]> {
    let row = |n: u8| {
        let last = f32::from(n % 5) / 64.0 + if n >= 60 { 1.0 } else { 0.0 };
        [f32::from(n % 2), f32::from(1 - n % 2), last]
    };
    (0..80).map(row).collect()
}

/// A chain in which block n + 1 writes row n to one of two keys.
fn sensors() -> Workdir {
    let dir = Workdir::new();
    dir.ok("init --dim 3 --data-dir chain");
    let store = tensor_chain::TensorStore::open(dir.path("chain")).unwrap();
    let chain = tensor_chain::TensorChain::new(store, "test");
    chain.initialize().unwrap();
    for (n, row) in rows().iter().enumerate() {
        let sparse = tensor_kernels::SparseVec::from_dense(row).unwrap();
        let vector = tensor_kernels::DeltaVector::from_sparse(&sparse).unwrap();
        chain
            .auto_commit(tensor_chain::Operation::Embed { key: format!("sensor/{}", n % 2), vector })
            .unwrap();
    }
    chain.close().unwrap();
    dir
}

fn on_chain(dir: &Workdir, args: &str) -> Value {
    dir.json(&format!("{args} --data-dir chain"))
}

fn column(list: &Value, name: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[name].clone()).collect()
}

#[test]
fn a_codebook_trained_on_sound_blocks_finds_where_the_data_went_wrong() {
    let dir = sensors();
    assert!(dir.ok("drift --data-dir chain").0.starts_with("the chain has no codebook"));
    assert_eq!(on_chain(&dir, "drift")["series"], Value::Null);

    let trained = on_chain(&dir, "codebook train -k 2 --to 40 --install");
    assert_eq!((&trained["vectors"], &trained["installed"]["epoch"]), (&json!(40), &json!(1)));
    let shown = on_chain(&dir, "codebook show --to 60");
    assert_eq!((&shown["epoch"], column(&shown["entries"], "vectors")), (&json!(1), json!([30, 30])));
    assert!(shown["max_error"].as_f64().unwrap() < 0.05);

    let series = &on_chain(&dir, "drift --points 4")["series"];
    assert_eq!(
        (&series["change"]["height"], column(&series["points"], "to")),
        (&json!(61), json!([20, 40, 60, 80]))
    );
    assert_eq!(column(&series["changes"], "height"), json!([61]));
    let report = dir.ok("drift --data-dir chain").0;
    assert!(
        report.contains("lasting change at height 61") && !report.contains("with a delta and a code"),
        "{report}"
    );
    assert!(dir.ok("drift --to 60 --data-dir chain").0.contains("no lasting change"));
    assert_eq!(on_chain(&dir, "drift --train 1 --prefix sensor/1")["series"]["vectors"], 40);

    let analysis = on_chain(&dir, "codebook analyze --min-similarity 0.9");
    assert_eq!(
        ["transitions", "valid", "invalid_to", "invalid_from"].map(|name| &analysis[name]),
        [78, 58, 2, 18]
    );
    assert_eq!(analysis["first_invalid"][0]["height"], 61);
    let cosines = column(&analysis["similarity_percentiles"], "similarity");
    assert!(cosines[2].as_f64() < Some(0.73) && cosines[3].as_f64() > Some(0.99), "{cosines}");
    let suggested = analysis["suggested_min_similarity"].as_f64().unwrap();
    let valid_from = |bound: f64| {
        on_chain(&dir, &format!("codebook analyze --min-similarity {bound:.2} --max-step 2"))["valid"]
            .as_u64()
    };
    assert!(valid_from(suggested) == Some(78) && valid_from(suggested + 0.01) < Some(78));
    assert_eq!(on_chain(&dir, "codebook analyze --min-similarity -1 --max-step 0.5")["too_far"], 2);

    // The corrupted vectors of both keys leave the same residual.
    let local = on_chain(&dir, "codebook show --local sensor/");
    assert_eq!((&local["vectors"], column(&local["entries"], "uses")), (&json!(80), json!([20])));
    dir.ok("verify --full --data-dir chain");
}

#[test]
fn a_codebook_is_the_same_from_the_history_from_a_file_and_after_saving_it() {
    let dir = sensors();
    dir.matrix("rows", &rows());
    let trained = on_chain(&dir, "codebook train -k 4 --metric l2")["codebook"].clone();
    for (epoch, (file, out)) in [("rows.npy", "book.npy"), ("rows.npz", "book.csv")].into_iter().enumerate() {
        assert_eq!(
            dir.json(&format!("codebook train -k 4 --metric l2 {file} --out {out}"))["codebook"],
            trained
        );
        assert_eq!(on_chain(&dir, &format!("codebook install {out} --metric l2"))["epoch"], epoch + 1);
        let shown = on_chain(&dir, "codebook show");
        assert_eq!(
            json!({"metric": shown["metric"], "centroids": column(&shown["entries"], "centroid")}),
            trained
        );
    }
    let mut scalar = dir.command("codebook train -k 4 --metric l2 rows.npy --out scalar.npy");
    assert!(scalar.env("TENSORCHAIN_ISA", "scalar").output().unwrap().status.success());
    let [scalar, simd] = ["scalar.npy", "book.npy"].map(|name| std::fs::read(dir.path(name)).unwrap());
    assert_eq!(scalar, simd);
}

#[test]
fn mistakes_are_explained_and_change_nothing() {
    let dir = sensors();
    dir.matrix("narrow", &[[1.0, 0.0]]);
    dir.matrix("zeros", &[[0.0; 3]]);
    for (args, code, message) in [
        ("codebook show", 1, "codebook train -k K --install"),
        ("codebook analyze", 1, "has no codebook"),
        ("codebook analyze --min-similarity 2", 1, "from -1 to 1"),
        ("codebook show --stale", 2, "--stale needs --endpoint"),
        ("codebook show --local sensor", 2, "first / or :"),
        ("codebook install narrow.npy", 1, "dimension 2, but the chain's dimension is 3"),
        ("codebook train -k 1 zeros.npy --install", 1, "no non-zero vectors"),
        ("codebook train -k 1 --kind deltas --install", 1, "no non-zero vectors"),
        ("codebook train -k 70000 --install", 1, "1 to 65536 entries"),
        ("codebook train -k 1 --to 81 --install", 1, "the last one is at 80"),
        ("codebook train -k 1 --from 2 --to 1", 2, "--from 2 is greater than --to 1"),
        ("codebook train -k 1 narrow.npy --from 2", 2, "cannot be used with"),
        ("codebook train -k 1 --column embedding", 2, "<FILE>"),
        ("codebook train -k 1 --install --out book.txt", 2, "the extension selects the format"),
        ("drift --points 10001", 2, "at most 10000"),
    ] {
        dir.fails(&format!("{args} --data-dir chain"), code, message);
    }
    assert_eq!(on_chain(&dir, "drift")["to"], 80);
}

#[test]
fn a_vector_has_a_global_code_and_that_of_its_residual() {
    let dir = Workdir::new();
    dir.ok("init --dim 4");
    dir.fails("codebook code --vector [1,0,0,0]", 1, "codebook");
    dir.matrix("entries", &[[1.0, 0.0, 0.0, 0.0], [0.0, 1.0, 0.0, 0.0]]);
    dir.ok("codebook install entries.npy");
    dir.ok("put s/1 --vector [4,0,3,0]");
    dir.ok("put s/2 --vector [4,0,0,3]");
    let code = dir.json("codebook code --vector [0,8,0,6] --key s/9");
    assert_eq!((&code["global"], &code["local"]["entry"]), (&json!({"entry": 1, "cosine": 0.8}), &json!(1)));
    for args in ["[9,0,0,0] --key s/", "[4,0,3,0] --key other/"] {
        assert!(dir.json(&format!("codebook code --vector {args}"))["local"].is_null(), "{args}");
    }
    dir.fails("codebook code --vector [1,0]", 2, "2 components");
    dir.fails("codebook code --vector [0,0,0,0]", 2, "zero");
}
