//! Texts with templates get the answer of the conditions, whatever the limits, and without meeting pair by pair.

use super::answers::tiny_limits;
use super::*;
use crate::text::conditions::Wordings;
use crate::text::shingles::Shingler;
use crate::text::{ShingleOptions, TextTable};

const WORDS: NonZeroUsize = NonZeroUsize::new(3).unwrap();

fn search_texts(texts: &[String], threshold: &str, limits: Limits) -> Outcome {
    let store = SetStore::in_memory(0);
    let mut shingler = Shingler::new(&ShingleOptions::new(WORDS));
    for (batch, texts) in (0..).zip(texts.chunks(BATCH_ROWS)) {
        let mut sets = SetBatch::default();
        texts.iter().for_each(|text| sets.push(shingler.set_with_messages(text, &[text])));
        store.append(BatchPosition { shard: 0, batch }, &sets).unwrap();
    }
    search_store(store, threshold, WORDS, limits)
}

fn by_definition(texts: &[String], percent: usize) -> Vec<(usize, usize)> {
    let cells = Vec::from_iter(texts.iter().map(String::as_str));
    let rows = Vec::from_iter(0..texts.len() as u32);
    let options = ShingleOptions::new(WORDS);
    let wordings = Wordings::new(TextTable::new(&cells, 1), &rows, &options);
    let sets = crate::text::shingles(texts, &options).unwrap();
    let are_close = |a: usize, b: usize| {
        let [a, b] = [a, b].map(|row| sets.row(row).0);
        let shared = a.iter().filter(|column| b.binary_search(column).is_ok()).count();
        100 * shared >= percent * (a.len() + b.len() - shared)
    };

    let mut kept = Vec::new();
    let mut dropped = Vec::new();
    for row in 0..texts.len() {
        match kept.iter().find(|&&kept| are_close(kept, row) && wordings.allow_drop(kept, row)) {
            Some(&kept) => dropped.push((row, kept)),
            None => kept.push(row),
        }
    }
    dropped
}

fn words(random: &mut Random, count: usize, vocabulary: usize) -> String {
    (0..count).map(|_| format!("w{} ", random.below(vocabulary))).collect()
}

/// A few prompts, each with questions and answers that are new, repeated or slightly longer.
fn exchanges(random: &mut Random, are_lists: bool) -> Vec<String> {
    let prompts = [20, 30, 30].map(|count| words(random, count, 10_000));
    let vocabulary = random.pick(&[4, 10_000]);
    let mut said = vec![String::from("hello")];
    let mut say = |random: &mut Random| {
        let count = random.below(14);
        let text = match random.below(4) {
            0 => words(random, count, vocabulary),
            1 => random.pick(&said) + &words(random, count / 3, vocabulary),
            _ => random.pick(&said),
        };
        said.push(text.clone());
        text
    };

    let mut texts = Vec::new();
    for _ in 0..120 {
        let messages = [random.pick(&prompts), say(random), say(random)];
        let text = if are_lists { format!("{messages:?}") } else { messages.join(" ") };
        let is_copy = !texts.is_empty() && random.below(5) == 0;
        texts.push(if is_copy { random.pick(&texts) } else { text });
    }
    texts
}

#[test]
fn texts_with_prompts_get_the_answer_of_the_definition() {
    for seed in 0..24 {
        let mut random = Random::new(seed);
        let texts = exchanges(&mut random, seed % 2 == 0);
        let limits = tiny_limits(&mut random);
        let percent = [40, 60, 80][seed as usize % 3];

        let found = search_texts(&texts, &format!("0.{percent}"), limits).dropped;
        let found = Vec::from_iter(found.iter().map(|dropped| (dropped.row, dropped.kept)));
        assert_eq!(found, by_definition(&texts, percent), "seed {seed}, {limits:?}");
    }
}

#[test]
fn texts_with_one_prompt_take_linear_work() {
    let prompt = words(&mut Random::new(0), 60, 10_000);
    let kinds: [&dyn Fn(usize) -> String; 3] = [
        &|row| format!("{prompt} a{row} b{row} c{row} d{row} and so on"),
        &|row| format!(r#"["{prompt}","What is {} + {}?","{row}"]"#, row / 30, row % 30),
        // Over half of each question is a template.
        &|row| format!(r#"["{prompt}","Please tell me about {row} in brief words","No"]"#),
    ];
    for text_of in kinds {
        let steps = |count| {
            let found = search_texts(&Vec::from_iter((0..count).map(text_of)), "0.7", roomy_limits());
            assert_eq!(found.dropped, []);
            found.steps
        };
        assert!(steps(1_000) < 3 * steps(250), "{}", text_of(0));
    }
}

#[test]
fn copies_count_as_one_row_even_if_they_are_sorted_in_pieces() {
    let article = words(&mut Random::new(0), 60, 10_000);
    let mut texts = vec![article.clone(); 400];
    texts.push(format!("{article} This story first appeared in another paper last week."));

    let limits = Limits { sort_bytes: 400, outbox_bytes: 400, partitions: 2, ..roomy_limits() };
    let dropped = search_texts(&texts, "0.8", limits).dropped;
    assert!(dropped.iter().map(|dropped| (dropped.row, dropped.kept)).eq((1..=400).map(|row| (row, 0))));
}
