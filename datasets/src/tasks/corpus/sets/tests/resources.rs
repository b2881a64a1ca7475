//! Growth of the work, bounded memory, the warning, cancellation and scratch files.

use std::assert_matches;

use super::*;

/// Each row has the same `shared` hashes, and some of its own.
fn pages(count: usize, shared: usize, own: impl Fn(usize) -> usize) -> Vec<Row> {
    let mut random = Random::new(1);
    let boilerplate = random.row(shared);
    (0..count).map(|row| [boilerplate.clone(), random.row(own(row))].concat()).collect()
}

#[test]
fn a_crowd_of_copies_takes_linear_work() {
    let found = search(&pages(3000, 40, |_| 1), "0.8", roomy_limits());
    assert_eq!(found.dropped.len(), 2999);
    assert!(found.steps < 40 * 3000, "{}", found.steps);
}

#[test]
fn pages_with_too_little_boilerplate_never_meet() {
    let found = search(&pages(2000, 40, |_| 30), "0.5", roomy_limits());
    assert_eq!(found.dropped, []);
    assert!(found.steps < 2000, "{}", found.steps);
}

#[test]
fn a_page_that_matches_all_others_meets_only_the_first() {
    let steps = |count| {
        let found = search(&pages(count, 40, |row| [30, 2][row % 2]), "0.5", roomy_limits());
        assert_eq!(found.dropped.len(), count / 2);
        found.steps
    };
    // Quadratic work would grow sixteenfold. The bit planes test a chunk of rows at once, so it needs many chunks.
    assert!(steps(8000) < 6 * steps(2000));
}

#[test]
fn rows_from_a_template_are_not_counted_pair_by_pair() {
    let rows = templated_rows(8_000, 8);
    let found = search(&rows, "0.8", Limits { segment_words: 2_000, ..roomy_limits() });
    let pairs = rows.len() * rows.len() / 2;
    assert!(found.steps < pairs / 3, "{}", found.steps);
}

/// There are four shingles for each possible column, as in some 170 GB of text.
#[test]
fn chance_collisions_need_no_index_and_few_comparisons() {
    let mut random = Random::new(2);
    let columns = random.row(50_000);
    let rows: Vec<Row> =
        (0..1000).map(|row| (0..20 + row % 400).map(|_| random.pick(&columns)).collect()).collect();

    let found = search(&rows, "0.8", Limits { index_bytes: 10_000, segment_words: 100, ..roomy_limits() });
    assert_eq!(found.warnings, []);
    assert!(found.steps < 3 * rows.len(), "{}", found.steps);
}

#[test]
fn a_column_of_all_rows_is_sorted_within_the_limit() {
    let rows = pages(3000, 3, |_| 1);
    let control = Control::new();
    let sets = store_of(&rows, &std::env::temp_dir()).finish().unwrap();
    let limits = Limits { sort_bytes: 2400, outbox_bytes: 2400, partitions: 4, ..roomy_limits() };
    let job = Job::new(sets, "0.75".parse().unwrap(), NO_PASSAGES, limits, &control, &drop);

    let mut counts = job.workers(|| 0);
    let entries = prefixes::partition(&job).unwrap();
    let sorted = sort::for_each_run(&job, entries, job::share::LINKS, &mut counts, &|count, run| {
        assert!(size_of_val(run.records) <= limits.sort_bytes);
        assert!(run.records.is_sorted_by_key(|entry| entry.column));
        *count += run.records.len();
        Ok(())
    });
    sorted.unwrap();
    assert_eq!(counts.iter().sum::<usize>(), 2 * rows.len());
}

#[test]
fn many_rounds_get_one_warning_with_a_budget_that_helps() {
    let rows = pages(1000, 40, |_| 30);
    let warnings = |budget: u64| {
        let limits = Limits { budget, index_bytes: budget as usize, segment_words: 100, ..roomy_limits() };
        search(&rows, "0.5", limits).warnings
    };

    let [warning] = warnings(2000)[..] else { panic!("not one warning") };
    assert_eq!(warnings(warning.suggested_budget), []);
}

#[test]
fn each_pass_can_be_cancelled_and_leaves_no_file() {
    let rows = pages(2000, 10, |_| 1);
    let folder = tempfile::tempdir().unwrap();
    for finished_passes in 0..8 {
        let control = Control::new();
        let sets = store_of(&rows, folder.path()).finish().unwrap();
        let job = Job::new(sets, "0.3".parse().unwrap(), NO_PASSAGES, roomy_limits(), &control, &drop);
        let cancel_after = |passes: usize| {
            if passes == finished_passes {
                control.cancel();
            }
        };
        let run = || {
            cancel_after(0);
            copies::find(&job)?;
            cancel_after(1);
            let entries = prefixes::partition(&job)?;
            cancel_after(2);
            let links = links::from_prefixes(&job, entries)?;
            cancel_after(3);
            let candidates = candidates::from_links(&job, links)?;
            cancel_after(4);
            let survey = ordered::survey(&job, &candidates)?;
            cancel_after(5);
            let counts = Counts::new(&job, &survey.wanted)?;
            cancel_after(6);
            let log = ordered::decide(&job, &candidates, &survey, &counts)?;
            cancel_after(7);
            log.finish(&job)
        };

        assert_matches!(run(), Err(SetError::Cancelled), "{finished_passes}");
        assert!(
            control.fraction() <= [0.0, 0.03, 0.32, 0.53, 0.62, 0.7, 0.9, 0.999][finished_passes],
            "{finished_passes}"
        );
        drop(job);
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    }
}

#[test]
fn a_missing_scratch_folder_is_named() {
    let error = SetStore::new("no-such-folder".as_ref(), 0).unwrap_err();
    assert!(error.to_string().starts_with("cannot create a scratch file in no-such-folder: "), "{error}");
}
