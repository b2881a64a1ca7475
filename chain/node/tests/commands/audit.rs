//! An auditor's commands on a directory.

use crate::workdir::Workdir;

/// Runs a command and saves what it prints.
fn save(dir: &Workdir, file: &str, args: &str) {
    dir.write(file, dir.ok(args).0);
}

#[test]
fn a_forged_history_fails_verify_with_trusted_keys() {
    let dir = Workdir::new();
    dir.ok("put balance 100");
    // A backup has the same chain but gets a key of its own.
    dir.ok("backup forged");
    dir.fails("keys --data-dir forged", 1, "no key");
    dir.ok("put balance 0");
    dir.ok("put balance 999 --data-dir forged");
    save(&dir, "keys", "keys");
    save(&dir, "checkpoint", "checkpoint");

    let (real, forged) = (dir.json("verify --full --trust keys"), dir.json("verify --full forged"));
    assert!(real["trusted"] == true && forged["trusted"] == false);
    let key = real["signers"][0]["key"].as_str().unwrap();
    assert!(dir.read("keys").contains(key));
    dir.ok(&format!("verify --trust {key} --checkpoint checkpoint"));
    let forger = forged["signers"][1]["node"].as_str().unwrap();
    let said = dir.ok("verify forged").0;
    assert!(said.contains(forger) && said.contains("any signer was accepted"), "{said}");
    dir.fails("verify forged --trust keys", 5, &format!("block 2 is signed by node {forger}"));
    dir.fails("verify forged --checkpoint checkpoint", 5, "does not extend");
    dir.fails("prove --extends checkpoint --data-dir forged", 5, "does not extend");
    save(&dir, "proof", "prove balance --signed --data-dir forged");
    dir.fails("verify-proof proof --trust keys", 5, "signed by 0 of the 1 trusted keys");

    dir.ok("put balance 999 --data-dir other");
    dir.fails("verify other --trust keys", 5, "expected chain");
    dir.fails("prove --extends checkpoint --data-dir other", 5, "blocks are missing");
}

#[test]
fn verify_does_not_vouch_for_the_signers_of_pruned_blocks() {
    let dir = Workdir::new();
    dir.ok("put k 1");
    save(&dir, "early", "checkpoint");
    dir.ok("backup stranger");
    dir.ok("put k 2 --data-dir stranger");
    dir.ok("backup heir --data-dir stranger");
    save(&dir, "keys", "keys");
    dir.ok("put k 3 --data-dir heir");
    save(&dir, "late", "checkpoint --data-dir heir");
    dir.ok("put k 4 --data-dir heir");
    dir.write("keys", dir.read("keys") + &dir.ok("keys --data-dir heir").0);
    dir.ok("prune --before 3 --archive archive --data-dir heir");

    for (checkpoint, unchecked, signed) in [
        ("", Some("blocks 0 to 2"), "blocks 3 to 4"),
        (" --quorum 1 --checkpoint early", Some("blocks 2 to 2"), "blocks 3 to 4"),
        (" --quorum 1 --checkpoint late", None, "blocks 4 to 4"),
    ] {
        let said = dir.ok(&format!("verify heir --trust keys{checkpoint}")).0;
        let blocks_that = |claim| said.lines().find_map(|line| Some(line.split_once(claim)?.0));
        assert_eq!(blocks_that(" are signed by trusted keys"), Some(signed), "{said}");
        assert_eq!(blocks_that(" are not here"), unchecked, "{said}");
    }
    dir.fails("verify heir --trust keys --archive archive", 5, "block 2 is signed by node");
}

#[test]
fn a_proven_document_is_readable() {
    let dir = Workdir::new();
    dir.ok("collection create notes --dim 2");
    dir.ok("document put notes a --vector [1,0] --text süd\u{202e} --metadata {\"year\":2024}");
    save(&dir, "keys", "keys");
    for how in ["--signed", "--write 2"] {
        save(&dir, "proof", &format!("prove a --collection notes {how}"));
        let said = dir.ok("verify-proof proof --trust keys").0;
        let shown = r#" = {"text":"süd\u{202e}","metadata":{"year":2024},"vector":[1.0,0.0]}"#;
        assert!(said.contains(shown), "{said}");
    }
    let written = &dir.json("verify-proof proof --trust keys")["operations"][0];
    assert_eq!(written["document"]["text"], "süd\u{202e}");
    assert!(written["value"]["hex"].is_string(), "{written}");
}

#[test]
fn proofs_are_proven_only_against_something_trusted() {
    let dir = Workdir::new();
    let hash = dir.json("put k old")["hash"].as_str().unwrap().to_owned();
    save(&dir, "keys", "keys --output json");
    save(&dir, "first", "checkpoint");
    save(&dir, "plain", "prove k");
    dir.ok("put k new");
    for (file, args, extra, says) in [
        ("value", "prove k --signed", "", "\"k\" = new, written in block 2"),
        ("absence", "prove none --signed --output json", "", "\"none\" has no value"),
        ("write", "prove k --write 1", "", "put \"k\" = old"),
        ("extension", "prove --extends first", " --extends first", "extends the older one of 2 blocks"),
        ("again", "prove --extends extension", " --extends extension", "extends the older one of 3 blocks"),
        ("checkpoint", "checkpoint", "", "checkpoint of 3 blocks"),
    ] {
        save(&dir, file, args);
        let said = dir.ok(&format!("verify-proof {file}{extra} --trust keys")).0;
        assert!(said.starts_with("proven") && said.contains(says), "{said}");
        let said = dir.ok(&format!("verify-proof {file}{extra}")).0;
        assert!(said.starts_with("only consistent in itself") && !said.contains("proven"), "{said}");
    }
    assert!(dir.ok("verify-proof plain").0.starts_with("only consistent in itself"));
    assert_eq!(dir.json("verify-proof plain")["trusted"], false);
    for file in ["plain", "write"] {
        assert_eq!(dir.json(&format!("verify-proof {file} --block-hash {hash}"))["trusted"], true);
    }
    dir.write("windows", dir.read("value").replace('\n', "\r\n"));
    dir.ok("verify-proof windows --trust keys");

    dir.fails("verify-proof plain --trust keys", 5, "prove --signed");
    dir.fails(&format!("verify-proof value --block-hash {hash}"), 5, "the proof is for block");
    dir.fails(&format!("verify-proof checkpoint --block-hash {hash}"), 5, "use --trust");
    dir.fails("verify-proof extension --trust keys", 2, "--extends");
    dir.fails("verify-proof value --extends first", 5, "consistency-proof");
    dir.fails("verify-proof value --trust keys --trust keys --quorum 2", 2, "1 distinct keys");
    dir.fails("verify-proof value --trust first", 2, "line 1");
    dir.fails("prove none --write 1", 1, "does not write");
}

#[test]
fn an_absence_holds_for_the_whole_ledger_only_if_the_keys_say_so() {
    let dir = Workdir::new();
    let hash = dir.json("put k v")["hash"].as_str().unwrap().to_owned();
    save(&dir, "keys", "keys");
    save(&dir, "absence", "prove none --signed");
    save(&dir, "plain", "prove none");
    let said = dir.ok("verify-proof absence --trust keys").0;
    assert!(said.contains("has no value\n") && said.contains("is unsharded"), "{said}");
    dir.write("version-1", dir.read("keys").lines().last().unwrap());
    for args in ["absence --trust version-1".to_owned(), format!("plain --block-hash {hash}")] {
        assert!(dir.ok(&format!("verify-proof {args}")).0.contains("has no value in this chain only"));
    }
    dir.write("shard", dir.read("keys").replace("unsharded", "shard 0 of 2"));
    dir.fails("verify-proof absence --trust keys --trust shard", 2, "says both");
}

#[test]
fn the_keys_of_a_backup_do_not_call_it_unsharded() {
    let dir = Workdir::new();
    dir.ok("put k v");
    dir.ok("backup copy");
    dir.ok("put k w --data-dir copy");
    save(&dir, "keys", "keys --data-dir copy");
    save(&dir, "absence", "prove none --signed --data-dir copy");
    let said = dir.ok("verify-proof absence --trust keys").0;
    assert!(said.contains("has no value in this chain only"), "{said}");
}

#[test]
fn a_shard_is_looked_for_in_the_directory_that_verify_is_given() {
    let dir = Workdir::new();
    dir.ok("put k v --data-dir elsewhere");
    assert_eq!(dir.json("verify elsewhere --shard 0")["blocks"], 2);
}

#[test]
fn a_proof_shows_a_vector_as_numbers_and_one_imported_row_alone() {
    let dir = Workdir::new();
    dir.matrix("m", &(0..300).map(|row| [row as f32, 0.5]).collect::<Vec<_>>());
    dir.ok("import m.npy --prefix v/ --transaction-per-row");
    save(&dir, "keys", "keys");
    let height = dir.json("history v/7")["changes"][0]["height"].clone();
    for flags in ["--signed".to_owned(), format!("--write {height}")] {
        save(&dir, "proof", &format!("prove v/7 {flags}"));
        assert!(dir.read("proof").len() < 2_500, "{flags}: {}", dir.read("proof").len());
        let said = dir.ok("verify-proof proof --trust keys").0;
        assert!(said.contains("\"v/7\" = [7.0,0.5]"), "{said}");
    }
}
