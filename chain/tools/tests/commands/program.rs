//! What `tensor-tools` does by itself, and shingles and bits.

use std::fs;
use std::path::Path;
use std::process::Command;

/// The exit code, stdout and stderr.
fn run(dir: &Path, line: &str) -> (i32, String, String) {
    let mut command = Command::new(crate::PROGRAM);
    let output = command.env_clear().args(line.split(' ')).current_dir(dir).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), stdout, stderr)
}

#[test]
fn the_demo_has_the_hash_that_the_readme_states() {
    let dir = tempfile::tempdir().unwrap();
    let hash =
        include_str!("../../../../README.md").lines().find_map(|line| line.strip_prefix("tip_hash")).unwrap();
    let (code, stdout, stderr) = run(dir.path(), "demo");
    assert!(code == 0 && stdout.contains(hash.trim()), "{stdout}{stderr}");
    assert!(dir.path().join("tensorchain-report.html").exists());

    let (_, next) = stdout.split_once("\nnext ").unwrap();
    assert!(next.contains("tensor-tools search ") && next.contains("tensor-tools dedupe "), "{next}");
    assert!(!next.contains("tensorchain") && !stderr.contains("cargo run"), "{next}{stderr}");
}

#[test]
fn a_search_runs_on_simd_with_the_configuration_file_of_a_node() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("rows.csv"), "x,y\n1,0\n0,1\n2,0.5\n").unwrap();
    fs::write(dir.path().join("node.toml"), "timing = 'wan'\nthreads = 3").unwrap();
    let (code, stdout, stderr) =
        run(dir.path(), "search rows.csv -k 1 --config node.toml --out found.csv -v");
    let said = stdout + &stderr;
    assert!(code == 0 && said.contains("simd") && said.contains("3 threads"), "{said}");
    let found = fs::read_to_string(dir.path().join("found.csv")).unwrap();
    let rows: Vec<_> = found.lines().map(|line| line.split(',').nth(2).unwrap()).collect();
    assert_eq!(rows, ["row", "2", "2", "0"]);
}

#[test]
fn the_devices_cpu_and_simd_are_the_same() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("rows.csv"), "x,y\n1,0\n0,1\n").unwrap();
    for device in ["cpu", "simd"] {
        let (code, stdout, stderr) = run(dir.path(), &format!("search rows.csv --device {device}"));
        assert!(code == 0 && (stdout + &stderr).contains(" on simd ("), "{device}: {stderr}");
    }
}

#[test]
fn errors_and_examples_name_this_program() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("typo.toml"), "thraeds = 3").unwrap();
    for (line, expected, says) in [
        ("search absent.npy", 1, "tensor-tools: absent.npy"),
        ("search absent.npy --recall 0.9", 2, "`tensor-tools index build`"),
        ("caps --config typo.toml", 10, "did you mean \"threads\""),
        ("caps --endpoint http://node.invalid", 2, "only the program tensorchain"),
        ("index build --help", 0, "  tensor-tools search docs.index"),
    ] {
        let (code, stdout, stderr) = run(dir.path(), line);
        assert!(
            code == expected && [&stdout, &stderr].iter().any(|text| text.contains(says)),
            "{line}: {stdout}{stderr}"
        );
    }
}

/// The rows of the result, without the header and with a space between them.
fn result(dir: &Path, line: &str) -> String {
    let (code, stdout, stderr) = run(dir, &format!("{line} --out -"));
    assert_eq!(code, 0, "{line}: {stderr}");
    stdout.lines().skip(1).collect::<Vec<_>>().join(" ")
}

fn write_bytes(path: &Path, width: u32, bytes: &[u8]) {
    let shape = [bytes.len() as u32 / width, width].map(u32::to_le_bytes);
    fs::write(path, [shape.as_flattened(), bytes].concat()).unwrap();
}

#[test]
fn shingles_compare_the_order_of_words_and_match_no_empty_text() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let lines =
        ["a b c d e", "e d c b a", "", "?", "A B C D X"].map(|text| format!("{{\"body\":\"{text}\"}}\n"));
    fs::write(dir.join("a.jsonl"), lines.concat()).unwrap();
    let input = "a.jsonl --text body --shingles 3";
    assert_eq!(result(dir, &format!("pairs {input} --threshold 0.1")), "0,4,0.5,a b c d e,A B C D X");
    assert_eq!(
        result(dir, &format!("search {input}")),
        "0,0,4,0.5,a b c d e,A B C D X 4,0,0,0.5,A B C D X,a b c d e"
    );
    let (_, _, stderr) = run(dir, &format!("dedupe {input} --threshold 0.5 --out b.jsonl"));
    assert!(stderr.contains("2 empty texts"), "{stderr}");
    assert_eq!(fs::read_to_string(dir.join("b.jsonl")).unwrap(), lines[..4].concat());
}

/// The shingles of the two texts have the same 32-bit column.
#[test]
fn short_texts_whose_columns_collide_are_no_pair() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let [header, first, second] = ["body,shop\n", "item 59276,a\n", "item 100373,a\n"];
    fs::write(dir.join("a.csv"), [header, first, first, second].concat()).unwrap();
    fs::write(dir.join("b.csv"), [header, second].concat()).unwrap();
    let flags = "--text body --shingles 5 --threshold 0.8";

    for (command, expected) in [
        ("pairs a.csv", "0,1,1.0,item 59276,item 59276"),
        ("pairs a.csv b.csv --metric dot", "2,0,1.0,item 100373,item 100373"),
        ("search a.csv b.csv -k 1", "0,0,2,1.0,item 100373,item 100373"),
    ] {
        assert_eq!(result(dir, &format!("{command} {flags}")), expected, "{command}");
    }

    for option in ["", " --chains", " --block shop", " --removed gone.csv --removed-nearest"] {
        let (code, _, stderr) = run(dir, &format!("dedupe a.csv {flags} --out kept.csv{option}"));
        assert_eq!(code, 0, "{option}: {stderr}");
        assert_eq!(
            fs::read_to_string(dir.join("kept.csv")).unwrap(),
            [header, first, second].concat(),
            "{option}"
        );
    }
}

#[test]
fn packed_and_unpacked_bits_give_the_same_results() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    write_bytes(&dir.join("a.u8bin"), 1, &[0b1111, 0, 0b0111, 0]);
    fs::write(dir.join("a.csv"), "a,b,c,d,year\n1,1,1,1,2020\n0,0,0,0,2020\n0,1,1,1,2020\n0,0,0,0,2020\n")
        .unwrap();
    for input in ["a.u8bin --packed", "a.csv --block year"] {
        for (command, expected) in [
            ("search --metric hamming -k 1", "0,0,2,1.0 1,0,3,0.0 2,0,0,1.0 3,0,1,0.0"),
            ("search --metric jaccard --threshold 0.8", "1,0,3,1.0 3,0,1,1.0"),
            ("pairs --metric hamming --threshold 1", "0,2,1.0 1,3,0.0"),
            ("pairs --metric jaccard --threshold 0.75", "0,2,0.75"),
        ] {
            assert_eq!(result(dir, &format!("{command} {input}")), expected, "{command} {input}");
        }
    }
    run(dir, "dedupe a.u8bin --packed --metric hamming --threshold 1 --out b.npy");
    let kept = result(dir, "pairs b.npy a.u8bin --packed --metric hamming --threshold 0");
    assert_eq!(kept, "0,0,0.0 1,1,0.0 1,3,0.0");
}

#[test]
fn errors_of_bits_and_shingles_name_their_cause() {
    let dir = tempfile::tempdir().unwrap();
    write_bytes(&dir.path().join("a.u8bin"), 1, &[1, 7]);
    write_bytes(&dir.path().join("b.u8bin"), 2, &[1, 128]);
    for (line, expected, says) in [
        ("search a.u8bin --packed", 2, "--packed needs --metric hamming or"),
        ("search a.u8bin --metric hamming", 1, "add --packed"),
        ("search b.u8bin b.u8bin --metric jaccard", 0, "eight bits, add --packed"),
        (
            "search a.u8bin b.u8bin --packed --metric jaccard",
            1,
            "width of 2 bytes, but those of a.u8bin have 1",
        ),
        ("search a.index a.u8bin --packed", 2, "an index holds no bits"),
        ("pairs a.u8bin --packed --metric hamming --threshold -1", 2, "cannot be negative"),
        ("dedupe a.u8bin --packed --metric hamming --threshold 1 --out c.npz", 2, ".npy"),
        ("search a.txt --text --metric hamming", 2, "not --text"),
        ("search a.txt --shingles 3", 2, "--text"),
        ("search a.txt --text --shingles 0", 2, "--shingles"),
    ] {
        let (code, _, stderr) = run(dir.path(), line);
        assert!(code == expected && stderr.contains(says), "{line}: {code} {stderr}");
    }
}

#[test]
fn empty_sets_are_paired_only_up_to_a_threshold_of_0_0001() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("rows.csv"), "x,y\n0,0\n0,0\n1,0\n1,1\n").unwrap();
    for (threshold, detail, pairs) in
        [("0.00009", "search stages", 2), ("0.0001", "join method", 2), ("0.0002", "join method", 1)]
    {
        let out = format!("{threshold}.csv");
        let line = format!("pairs rows.csv --metric jaccard --threshold {threshold} --out {out} -v");
        let (code, _, stderr) = run(dir.path(), &line);
        assert!(code == 0 && stderr.contains(detail), "{stderr}");

        let found = fs::read_to_string(dir.path().join(out)).unwrap();
        assert_eq!(found.lines().skip(1).count(), pairs, "{found}");
    }
}
