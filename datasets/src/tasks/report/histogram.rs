//! The scores of any number of pairs in bands, with a few examples of each, for choosing a threshold by eye.

use std::fmt::Write;

use tensor_kernels::SparseMetric;

use super::labels::shortened_beside;
use super::page::{bar, escape, section};
use crate::tasks::metric::RowMetric;

const BANDS: usize = 10;
const EXAMPLES: usize = 8;

#[derive(Debug, Clone, Default)]
struct Band {
    count: u64,
    /// The pairs of the lowest ranks, a sample that does not depend on the order of arrival.
    examples: Vec<Example>,
}

#[derive(Debug, Clone, Copy)]
struct Example {
    rank: u64,
    rows: [usize; 2],
    score: f64,
}

/// Pairs in bands of equal width, from the threshold to the best score.
#[derive(Debug)]
pub struct Histogram {
    threshold: f64,
    /// Negative for distances. It doubles whenever an inner product lies beyond the last band.
    width: f64,
    is_bounded: bool,
    bands: Vec<Band>,
    /// Pairs that miss the threshold, as the ends of a chain can.
    beyond: Band,
}

impl Histogram {
    /// Starts without pairs.
    #[must_use]
    pub fn new(metric: impl Into<RowMetric>, threshold: f64) -> Self {
        let metric = metric.into();
        let range = match metric {
            RowMetric::Vectors(SparseMetric::L2) | RowMetric::Hamming => -threshold,
            RowMetric::Vectors(SparseMetric::Dot) => threshold.abs().max(1e-3) / 1_024.0,
            RowMetric::Vectors(_) => 1.0 - threshold,
        };
        let bands = vec![Band::default(); if range == 0.0 { 1 } else { BANDS }];
        Self {
            threshold,
            width: range / BANDS as f64,
            is_bounded: metric != SparseMetric::Dot.into(),
            bands,
            beyond: Band::default(),
        }
    }

    /// Counts a pair.
    pub fn add(&mut self, left: usize, right: usize, score: f64) {
        while !self.is_bounded && score - self.threshold >= self.width * BANDS as f64 {
            self.widen();
        }
        // SplitMix64's finaliser.
        let rank = [30, 27, 31].iter().fold((left as u64) << 32 ^ right as u64, |bits, shift| {
            (bits ^ bits >> shift).wrapping_mul(0xbf58_476d_1ce4_e5b9)
        });
        let position = (score - self.threshold) / self.width;
        let last = self.bands.len() - 1;
        // A score that equals the threshold may be rounded to just beyond it.
        let is_beyond = position < 0.0 && (score - self.threshold).abs() > 1e-9 * self.threshold.abs();
        let band = if is_beyond { &mut self.beyond } else { &mut self.bands[(position as usize).min(last)] };
        band.count += 1;
        band.offer(Example { rank, rows: [left, right], score });
    }

    /// The left and the right row of each example.
    pub fn examples(&self) -> impl Iterator<Item = [usize; 2]> {
        self.bands.iter().chain([&self.beyond]).flat_map(|band| &band.examples).map(|example| example.rows)
    }

    fn edge(&self, band: usize) -> f64 {
        let edge = self.threshold + self.width * band as f64;
        // A distance of 0 must not print as -0.00.
        if self.width < 0.0 { edge.abs() } else { edge }
    }

    fn widen(&mut self) {
        self.width *= 2.0;
        for (at, band) in
            std::mem::replace(&mut self.bands, vec![Band::default(); BANDS]).into_iter().enumerate()
        {
            self.bands[at / 2].count += band.count;
            band.examples.into_iter().for_each(|example| self.bands[at / 2].offer(example));
        }
    }

    /// The histogram and the examples as HTML, best scores first. `sides` heads the two rows of a pair, and `label`
    /// describes a row of either side.
    #[must_use]
    pub fn to_html(&self, noun: &str, sides: [&str; 2], label: &dyn Fn(usize, usize) -> String) -> String {
        let most = self.bands.iter().chain([&self.beyond]).map(|band| band.count).max().unwrap_or(0);
        let digits = (1.0 - self.width.abs().log10().floor()).clamp(2.0, 12.0) as usize;
        let digits = if self.width == 0.0 { 2 } else { digits };
        let edge = |at: usize| format!("{:.digits$}", self.edge(at));
        let (mut bars, mut examples, mut so_far) = (String::new(), String::new(), 0);
        let within = self
            .bands
            .iter()
            .enumerate()
            .rev()
            .map(|(at, band)| (format!("{} to {}", edge(at), edge(at + 1)), band));
        let beyond = (self.beyond.count > 0).then(|| ("only by a chain".to_owned(), &self.beyond));
        for (range, band) in within.chain(beyond) {
            let count = band.count;
            so_far += count;
            let bar = bar(count as f64 / most.max(1) as f64);
            // Writing to a string cannot fail.
            let _ = writeln!(
                bars,
                "<tr><td>{range}</td><td>{count}</td><td>{so_far}</td><td class=\"wide\">{bar}</td></tr>"
            );
            let mut shown = band.examples.clone();
            shown.sort_by(|a, b| (b.score * self.width.signum()).total_cmp(&(a.score * self.width.signum())));
            let line = |Example { rows, score, .. }: &Example| {
                let labels = [0, 1].map(|side| label(side, rows[side]));
                let [left, right] =
                    [0, 1].map(|side| escape(&shortened_beside(&labels[side], &labels[1 - side])));
                format!(
                    "<tr><td>{score:.0$}</td><td dir=\"auto\">{left}</td><td dir=\"auto\">{right}</td></tr>\n",
                    digits + 1
                )
            };
            if count > 0 {
                let _ = writeln!(
                    examples,
                    "<tr><th colspan=\"3\" class=\"band\">{range}: {} of {count}</th></tr>",
                    shown.len()
                );
                examples.extend(shown.iter().map(line));
            }
        }
        let [left, right] = sides.map(escape);
        let head =
            format!("<tr><th>score</th><th>{}</th><th>this band and better</th><th></th></tr>", escape(noun));
        section(
            "Scores",
            "Bands run from the best score to the threshold.",
            &format!("<table>{head}\n{bars}</table>"),
        ) + &section(
            "Examples",
            "A sample of each band. Set the threshold where the two sides stop meaning the same.",
            &format!("<table><tr><th>score</th><th>{left}</th><th>{right}</th></tr>\n{examples}</table>"),
        )
    }
}

impl Band {
    fn offer(&mut self, example: Example) {
        if self.examples.len() < EXAMPLES || example.rank < self.examples[EXAMPLES - 1].rank {
            self.examples.insert(self.examples.partition_point(|other| other.rank < example.rank), example);
            self.examples.truncate(EXAMPLES);
        }
    }
}
