//! `merge`.

use serde_json::json;

use crate::workdir::Workdir;

#[test]
fn deltas_are_merged_least_alike_first_and_the_rest_is_refused_with_its_reason() {
    let dir = Workdir::new();
    dir.write("deltas.csv", "key,x,y,z\na,2,0,0\nb,3,1,0\nc,0,0,5\na,2,0,0\nc,0,0,-5\n");
    let refused = |report: &serde_json::Value| -> Vec<String> {
        let all = report["refused"].as_array().unwrap().iter();
        all.map(|row| format!("{} {} {}", row["row"], row["by"], row["class"].as_str().unwrap())).collect()
    };
    assert!(
        dir.ok("merge deltas.csv --id-column key").0.contains(r#"refused  1 "b": conflicting with 0 "a""#)
    );
    let report = dir.json("merge deltas.csv --id-column key");
    assert_eq!((&report["order"], &report["merged"]), (&json!([0, 2, 4]), &json!([2.0, 0.0, 0.0])));
    assert_eq!(refused(&report), ["1 0 conflicting", "3 0 identical"]);
    let report = dir.json("merge deltas.csv --columns x,y,z --preset dense");
    assert_eq!((&report["order"], &report["merged"]), (&json!([0, 2, 1]), &json!([5.0, 1.0, 5.0])));
    assert_eq!(refused(&report), ["3 0 conflicting", "4 2 conflicting"]);
    let halves = [0, 1].map(|half| {
        std::array::from_fn::<f32, 61, _>(|at| if at == 0 || at % 2 == half { 3e38 } else { 0.0 })
    });
    dir.matrix("large", &halves);
    dir.fails("merge large.npy", 1, "the sum of the deltas is too large for f32");
    dir.matrix("many", &[[1.0]; 2_001]);
    dir.fails("merge many.npy", 1, "the limit is 2,000");
}
