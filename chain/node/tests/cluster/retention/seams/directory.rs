//! The steps on an embedded chain.

use super::STEPS;
use super::model::{Model, answer, open, says, values_in};

pub fn sequence(model: &mut Model) {
    let [mut data, mut copy, mut archive] = ["data", "copy", "archive"].map(|name| model.new_path(name));
    answer(&model.run_through(&[], &["init", "--data-dir", &data]));
    // Steps are cheap here.
    for _ in 0..2 * STEPS {
        let (key, value) = model.write();
        let write = value.as_ref().map_or_else(|| vec!["delete", &key], |value| vec!["put", &key, value]);
        answer(&model.run_through(&[], &[&write[..], &["--data-dir", &data]].concat()));
        match model.below(16) {
            step @ 0..5 => {
                let chain = open(data.as_ref());
                let before = model.horizon(chain.horizon().0, chain.height().0).to_string();
                let mut prune = vec!["prune", "--before", &before, "--data-dir", &data];
                if step < 2 {
                    prune.extend(["--archive", &archive]);
                    model.saved(&archive);
                }
                answer(&model.run(&prune));
            }
            5..10 => {
                answer(&model.run(&["backup", &copy, "--incremental", "--data-dir", &data]));
                model.saved(&copy);
                assert_eq!(values_in(copy.as_ref()), model.values);
            }
            10 => {
                let whole = back_up(model, &data);
                model.saved(&whole);
            }
            11..14 => {
                let dir = model.pick(&[&copy, &copy, &archive]);
                model.damage(dir.as_ref());
            }
            14 => model.shift_clock(),
            _ => {
                let Some(backup) = model.go_back() else { continue };
                [data, copy, archive] = ["data", "copy", "archive"].map(|name| model.new_path(name));
                open(&backup).backup(&data).unwrap();
            }
        }
    }
    assert_eq!(values_in(data.as_ref()), model.values);
    for (backup, values) in model.sound_backups() {
        assert_eq!(values_in(&backup), values, "{}", backup.display());
    }
}

fn back_up(model: &mut Model, data: &str) -> String {
    let to = model.new_path("whole");
    let output = model.run(&["backup", &to, "--data-dir", data]);
    // Only an attempt that was complete may make its repetition fail, and the values are compared in either case.
    assert!(output.status.success() || says(&output, "already exists"), "{output:?}");
    to
}
