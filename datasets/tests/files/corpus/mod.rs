//! Deduplication that streams shards. Its reference is the reader in memory, and a comparison of all pairs.

mod failures;
mod folders;
mod output;
mod reading;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use tensor_datasets::files::write::FileFormat;
use tensor_datasets::files::{Compression, Dialect, TextOptions, Texts, load_texts};
use tensor_datasets::tasks::corpus::{
    Corpus, CorpusError, DuplicateRule, FINDING_SHARE, Labels, OutputFile, OutputFolder, Resources,
    ScanOptions, ShingleCriteria,
};
use tensor_datasets::{ShingleOptions, shingles};
use tensor_kernels::{Control, Threads};

const THRESHOLD: f64 = 0.75;

fn criteria() -> ShingleCriteria {
    let shingles = ShingleOptions::new(2.try_into().unwrap());
    ShingleCriteria { shingles, threshold: THRESHOLD.to_string().parse().unwrap() }
}

fn near_copies() -> DuplicateRule<'static> {
    DuplicateRule { near: Some(criteria()), ..DuplicateRule::default() }
}

/// A folder `in` with shards, and how they are deduplicated.
struct Job {
    root: tempfile::TempDir,
    options: ScanOptions,
    dialect: Dialect,
    threads: usize,
    budget: u64,
}

impl Job {
    fn new() -> Self {
        let mut options = ScanOptions::default();
        options.column = Some("text".to_owned());
        options.labels = Labels::IdsAndTexts;
        Self {
            root: tempfile::tempdir().unwrap(),
            options,
            dialect: Dialect::default(),
            threads: 3,
            budget: 64 << 20,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Adds a shard, compressed as its name says.
    fn add(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path("in").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut file = Compression::of_path(&path).writer(File::create(&path).unwrap()).unwrap();
        file.write_all(content.as_ref()).unwrap();
        file.finish().unwrap();
        path
    }

    fn open_paths(&self, paths: &[PathBuf]) -> Result<Corpus, CorpusError> {
        let threads = Threads::from_count(self.threads);
        Corpus::open(paths, &self.dialect, Resources { threads, budget: self.budget, scratch: self.path("") })
    }

    fn open(&self) -> Corpus {
        self.open_paths(&[self.path("in")]).unwrap()
    }

    /// Runs the whole job into the folder `out`, and returns the warnings of the writing.
    fn run(&self, control: &Control) -> Result<Vec<String>, CorpusError> {
        let corpus = self.open_paths(&[self.path("in")])?;
        let folder = OutputFolder::create(&self.path("out"), &corpus)?;
        let found =
            corpus.find_duplicates(&self.options, near_copies(), &control.part(FINDING_SHARE), &drop)?;
        let warnings = found.write_shards(&folder, control)?;
        folder.commit()?;
        Ok(warnings)
    }

    fn error(&self) -> CorpusError {
        let error = self.run(&Control::new()).unwrap_err();
        assert_eq!(entries(self.root.path()), ["in"]);
        error
    }

    fn output_file(&self, format: FileFormat, is_new: bool) -> OutputFile {
        fs::write(self.path("streamed"), "").unwrap();
        let file = File::options().write(true).append(!is_new).open(self.path("streamed")).unwrap();
        OutputFile { file, format, is_new }
    }

    fn load(&self, name: &str) -> Texts {
        let mut options = TextOptions::default();
        options.column.clone_from(&self.options.column);
        options.id_column.clone_from(&self.options.id_column);
        options.dialect = self.dialect.clone();
        load_texts(&self.path(name), &options).unwrap()
    }

    /// Each dropped row, its kept row and their score.
    fn compare_all_pairs(&self, texts: &Texts) -> Vec<(usize, usize, f64)> {
        let sets = shingles(&texts.texts, &criteria().shingles).unwrap();
        let mut kept: Vec<usize> = Vec::new();
        let mut dropped = Vec::new();
        for row in (0..sets.rows()).filter(|row| !texts.gaps.unmatchable.contains(row)) {
            let score = |other| {
                let [own, other] = [row, other].map(|row| sets.row(row).0);
                let shared = own.iter().filter(|column| other.binary_search(column).is_ok()).count();
                shared as f64 / (own.len() + other.len() - shared).max(1) as f64
            };
            match kept.iter().find(|&&other| score(other) >= THRESHOLD) {
                Some(&other) => dropped.push((row, other, score(other))),
                None => kept.push(row),
            }
        }
        dropped
    }

    /// Checks the summary, the dropped rows and single output files. Returns the number of dropped rows.
    fn check_against_memory(&self) -> usize {
        let texts = self.load("in");
        let control = Control::new();
        let corpus = self.open();
        let found = corpus.find_duplicates(&self.options, near_copies(), &control, &drop).unwrap();

        let summary = found.summary();
        assert_eq!(summary.rows, texts.texts.len());
        assert_eq!(summary.format, texts.format);
        assert_eq!(Some(&summary.column), texts.column.as_ref());
        assert_eq!(summary.warnings, texts.warnings);
        assert_eq!(summary.gap_warnings, Vec::from_iter(texts.gaps.warnings()));
        assert_eq!(summary.shingles, Some(shingles(&texts.texts, &criteria().shingles).unwrap().nnz()));

        let table = texts.table.as_ref().unwrap();
        for (format, is_new) in
            [(FileFormat::JsonLines, true), (FileFormat::JsonLines, false), (FileFormat::Csv, true)]
        {
            let file = File::create(self.path("copied")).unwrap();
            let warnings =
                table.copy_with_warnings(&|row| found.dropped().is_kept(row), file, format).unwrap();
            let own = found.write_file(self.output_file(format, is_new), &control).unwrap();
            assert_eq!(own, warnings);
            assert!(content(&self.path("streamed")) == content(&self.path("copied")), "{format:?}, {is_new}");
        }

        let mut listed = self.load("in");
        listed.escape_nested();
        let mut dropped = Vec::new();
        for duplicate in found.dropped_rows(&control).unwrap().map(Result::unwrap) {
            dropped.push((duplicate.dropped.number, duplicate.kept.number, duplicate.score));
            for row in [duplicate.dropped, duplicate.kept] {
                assert_eq!(row.text.unwrap(), listed.texts[row.number]);
                assert_eq!(row.id.as_ref(), texts.ids.as_ref().map(|ids| &ids[row.number]));
            }
        }
        assert_eq!(dropped, self.compare_all_pairs(&texts));
        dropped.len()
    }
}

/// A line of about 4 KB for each topic. Those of one topic are duplicates.
fn documents(topics: impl IntoIterator<Item = usize>) -> String {
    let padding = " ".repeat(4_000);
    let line =
        |topic| format!("{{\"id\": {topic}, \"text\": \"on\\n\\\"topic\\\" {topic}{padding}caf\\u00e9\"}}\n");
    topics.into_iter().map(line).collect()
}

/// The text of a file, which must be compressed as its name says.
fn content(path: &Path) -> String {
    let file = File::open(path).unwrap();
    let reader: Box<dyn Read> = match Compression::of_path(path) {
        Compression::Gzip => Box::new(flate2::read::MultiGzDecoder::new(file)),
        Compression::Zstd => Box::new(zstd::Decoder::new(file).unwrap()),
        _ => Box::new(file),
    };
    std::io::read_to_string(reader).unwrap()
}

fn entries(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}
