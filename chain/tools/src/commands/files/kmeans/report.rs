//! The page of `kmeans --report`: the sizes of the clusters, a projection, and typical rows.

use std::cmp::Reverse;
use std::fmt::Write;

use tensor_datasets::tasks::RowsView;
use tensor_datasets::tasks::report::page::{bar, escape, facts, page, section};
use tensor_datasets::tasks::report::shortened;
use tensor_kernels::Metric;

use crate::commands::files::input::Input;
use crate::commands::files::labels::Labels;
use crate::exit::Failure;
use crate::format::{grouped, significant};

/// The largest clusters are listed, and the first of them numbered in the plot.
const LISTED: usize = 200;
const NUMBERED: usize = 30;
const TYPICAL_ROWS: usize = 3;
const POINTS: usize = 2_000;
/// Rounds of the power method. A picture needs no converged axes.
const ROUNDS: usize = 25;
const WIDTH: f64 = 1_000.0;
const HEIGHT: f64 = 560.0;
const MARGIN: f64 = 20.0;

pub(super) struct Clusters<'a> {
    pub(super) input: &'a Input,
    pub(super) labels: &'a Labels<'a>,
    pub(super) metric: Metric,
    pub(super) assignments: &'a [u32],
    pub(super) distances: &'a [f64],
    pub(super) sizes: &'a [u64],
    /// Empty unless the rows have texts.
    pub(super) names: &'a [String],
}

impl Clusters<'_> {
    pub(super) fn to_html(&self) -> Result<String, Failure> {
        let mut order: Vec<usize> = (0..self.sizes.len()).collect();
        order.sort_by_key(|&cluster| Reverse(self.sizes[cluster]));
        order.truncate(LISTED);
        let facts = facts(&[
            ("Rows", grouped(self.input.rows() as u64)),
            ("Clusters", grouped(self.sizes.len() as u64)),
            ("Metric", self.metric.to_string()),
            ("Mean distance", significant(self.distances.iter().sum::<f64>() / self.distances.len() as f64)),
        ]);
        let body = facts + &self.projection(&order) + &self.list(&order)?;
        Ok(page(&format!("Clusters in {}", self.input.path.display()), &body))
    }

    fn list(&self, order: &[usize]) -> Result<String, Failure> {
        let mut typical: Vec<Vec<usize>> = vec![Vec::new(); self.sizes.len()];
        for (row, &cluster) in self.assignments.iter().enumerate() {
            let rows = &mut typical[cluster as usize];
            rows.insert(rows.partition_point(|&other| self.distances[other] <= self.distances[row]), row);
            rows.truncate(TYPICAL_ROWS);
        }
        let mut labels =
            self.labels.read(order.iter().flat_map(|&cluster| typical[cluster].iter().copied()))?;
        labels.values_mut().for_each(|label| *label = shortened(label));
        let line = |&cluster: &usize| {
            let (size, name) =
                (self.sizes[cluster], escape(self.names.get(cluster).map_or("", String::as_str)));
            let rows: Vec<String> = typical[cluster].iter().map(|row| escape(&labels[row])).collect();
            format!(
                "<tr><td dir=\"auto\"><span style=\"color: {}\">●</span> {cluster} {name}</td><td>{}</td>\
                 <td style=\"width: 15%\">{}</td><td dir=\"auto\" class=\"wide\">{}</td></tr>\n",
                colour(cluster),
                grouped(size),
                bar(size as f64 / self.sizes[order[0]] as f64),
                rows.join("<br>"),
            )
        };
        let head = "<tr><th>cluster</th><th>rows</th><th></th><th>typical rows</th></tr>";
        let shown = if order.len() < self.sizes.len() {
            format!("The {LISTED} largest")
        } else {
            "Largest first".into()
        };
        let note = format!("{shown}, each with the rows that are nearest to its centroid.");
        let table = format!("<table>{head}\n{}</table>", order.iter().map(line).collect::<String>());
        Ok(section("Clusters", &note, &table))
    }

    fn projection(&self, order: &[usize]) -> String {
        let (count, all) = (self.input.rows().min(POINTS), self.input.rows());
        let sample: Vec<usize> = (0..count).map(|at| at * all / count).collect();
        let [xs, ys] = principal_components(self.input.view(), &sample, self.metric == Metric::Cosine);
        let (xs, ys) = (spread(&xs, WIDTH), spread(&ys, HEIGHT));
        let cluster_of = |at: usize| self.assignments[sample[at]] as usize;
        let mut svg = format!(
            "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"The rows by cluster\">\n"
        );
        // Writing to a string cannot fail.
        for (at, (x, y)) in xs.iter().zip(&ys).enumerate() {
            let fill = colour(cluster_of(at));
            let _ = writeln!(svg, r#"<circle cx="{x:.0}" cy="{y:.0}" r="3" fill="{fill}" opacity="0.7"/>"#);
        }
        for &cluster in order.iter().take(NUMBERED) {
            let members: Vec<usize> = (0..count).filter(|&at| cluster_of(at) == cluster).collect();
            let [x, y] =
                [&xs, &ys].map(|axis| members.iter().map(|&at| axis[at]).sum::<f64>() / members.len() as f64);
            if !members.is_empty() {
                let _ = writeln!(svg, r#"<text class="label" x="{x:.0}" y="{y:.0}">{cluster}</text>"#);
            }
        }
        let note = format!(
            "{} rows on their first two principal components. Clusters that overlap here can lie apart in the others.",
            grouped(count as u64)
        );
        section("Projection", &note, &(svg + "</svg>"))
    }
}

/// Steps of the golden angle keep any few hues apart.
fn colour(cluster: usize) -> String {
    format!("hsl({} 62% 50%)", (215 + cluster * 137) % 360)
}

/// Scales values to an axis of this length.
fn spread(values: &[f64], length: f64) -> Vec<f64> {
    let (low, high) =
        values.iter().fold((f64::MAX, f64::MIN), |(low, high), &value| (low.min(value), high.max(value)));
    let share = |value: f64| if high > low { (value - low) / (high - low) } else { 0.5 };
    values.iter().map(|&value| MARGIN + (length - 2.0 * MARGIN) * share(value)).collect()
}

/// The coordinates of the sampled rows on two axes, by the power method. Centring the coordinates instead of the rows
/// keeps sparse rows sparse.
fn principal_components(rows: RowsView<'_>, sample: &[usize], by_direction: bool) -> [Vec<f64>; 2] {
    let entries = |row: usize| rows.entries(row).map(|(column, value)| (column, f64::from(value)));
    let norm =
        |row: usize| entries(row).map(|(_, value)| value * value).sum::<f64>().sqrt().max(f64::MIN_POSITIVE);
    let norms: Vec<f64> = sample.iter().map(|&row| if by_direction { norm(row) } else { 1.0 }).collect();
    let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f64>();
    let component = |earlier: &[&[f64]]| {
        let mut along: Vec<f64> = (0..sample.len()).map(|at| (at * 7_919 % 1_009) as f64).collect();
        for round in 0..=ROUNDS {
            if round > 0 {
                let mut axis = vec![0.0; rows.dim()];
                for ((&row, norm), weight) in sample.iter().zip(&norms).zip(&along) {
                    entries(row).for_each(|(column, value)| axis[column] += value / norm * weight);
                }
                let project = |(&row, norm): (&usize, &f64)| {
                    entries(row).map(|(at, value)| value / norm * axis[at]).sum()
                };
                along = sample.iter().zip(&norms).map(project).collect();
            }
            let before = dot(&along, &along).sqrt();
            for other in earlier {
                let shared = dot(&along, other);
                along.iter_mut().zip(*other).for_each(|(own, other)| *own -= shared * other);
            }
            // What is left of rows that have no further direction is rounding error.
            let length = Some(dot(&along, &along).sqrt()).filter(|&length| length > before * 1e-9);
            along.iter_mut().for_each(|own| *own = length.map_or(0.0, |length| *own / length));
        }
        along
    };
    let constant = vec![1.0 / (sample.len() as f64).sqrt(); sample.len()];
    let first = component(&[&constant]);
    let second = component(&[&constant, &first]);
    [first, second]
}
