//! The output folder never touches the input, or files that are not its own.

use std::assert_matches;

use super::*;

fn job() -> Job {
    let job = Job::new();
    job.add("part/a.jsonl", documents([0, 0]));
    job
}

fn assert_refused(job: &Job, target: &str, reason: &str) {
    let error = OutputFolder::create(&job.path(target), &job.open()).unwrap_err();
    assert_matches!(&error, CorpusError::Usage(message) if message.contains(reason), "{target}: {error}");
}

#[test]
fn the_output_is_apart_from_the_input() {
    let job = job();
    assert_refused(&job, "in", "is the input");
    assert_refused(&job, "in/part/..", "is the input");
    assert_refused(&job, "in/clean", "lies in the input");
    assert_refused(&job, "", "contains the input");
    assert_refused(&job, "no/such", "does not exist");
}

#[cfg(unix)]
#[test]
fn links_are_followed() {
    use std::os::unix::fs::symlink;

    let job = job();
    fs::rename(job.path("in/part"), job.path("elsewhere")).unwrap();
    symlink(job.path("elsewhere"), job.path("in/part")).unwrap();
    symlink(job.path("in"), job.path("alias")).unwrap();
    symlink(job.path("in/new"), job.path("dangling")).unwrap();
    assert_refused(&job, "alias", "is the input");
    assert_refused(&job, "alias/clean", "lies in the input");
    assert_refused(&job, "elsewhere/clean", "lies in the input");
    assert_refused(&job, "dangling", "not a folder");
}

#[test]
fn only_an_empty_folder_is_replaced() {
    let job = job();
    fs::create_dir(job.path("out")).unwrap();
    let folder = OutputFolder::create(&job.path("out"), &job.open()).unwrap();
    assert!(folder.contains(&job.path("out/lists/removed.csv")) && !folder.contains(&job.path("out.csv")));

    fs::write(job.path("out/notes"), "mine").unwrap();
    assert_matches!(folder.commit(), Err(CorpusError::Output(_)));
    assert_refused(&job, "out", "not empty");
    assert_refused(&job, "out/notes", "not a folder");
    assert_eq!(content(&job.path("out/notes")), "mine");

    fs::remove_file(job.path("out/notes")).unwrap();
    job.run(&Control::new()).unwrap();
    assert_eq!(entries(&job.path("out")), ["part"]);
}

#[test]
fn a_later_run_removes_only_what_a_killed_one_has_left() {
    let job = job();
    let live = OutputFolder::create(&job.path("out"), &job.open()).unwrap();
    let [killed, foreign] = [".out.unfinished-killed", ".other"].map(|name| job.path(name));
    for folder in [&killed, &foreign] {
        fs::create_dir_all(folder.join("shards")).unwrap();
        fs::write(folder.join("lock"), "").unwrap();
    }

    job.run(&Control::new()).unwrap();
    assert_eq!([&killed, &foreign, live.staging_path()].map(Path::exists), [false, true, true]);
}
