//! Draws the report's plots as inline SVG. The only module of this crate that uses kuva.
//!
//! Colours are CSS variables of the page, so one drawing serves the light and the dark theme. Points that an axis
//! cannot show (zero on a logarithmic axis, non-finite numbers) are omitted.

use std::sync::Arc;

use kuva::plot::{LinePlot, ScatterPlot};
use kuva::render::annotations::ReferenceLine;
use kuva::render::layout::{Layout, TickFormat};
use kuva::render::plots::Plot;
use kuva::render::theme::Theme;

/// Width of every plot in SVG units; the page scales it.
const WIDTH: f64 = 1_100.0;
/// Number of `--plot-N` colours in the style sheet.
const COLOURS: usize = 6;
/// Longer labels are cut, so that they leave room for the plot.
const LABEL_CHARS: usize = 80;

/// Points and lines over two axes.
#[derive(Debug, Default)]
pub(super) struct Chart {
    pub x: Axis,
    pub y: Axis,
    pub series: Vec<Series>,
    /// Labelled vertical lines.
    pub marks: Vec<(f64, String)>,
}

/// The label and scale of an axis.
#[derive(Debug, Default)]
pub(super) struct Axis {
    label: String,
    logarithmic: bool,
    /// Names of the positions 1, 2, …; empty for a numeric axis.
    categories: Vec<String>,
}

/// Points of one colour, by ascending x.
#[derive(Debug, Default)]
pub(super) struct Series {
    /// The legend entry; empty for none.
    pub name: String,
    pub points: Vec<(f64, f64)>,
    pub style: Style,
}

/// How a series is drawn.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Dots joined by a line.
    #[default]
    Line,
    /// Dots only.
    Dots,
    /// Small translucent dots, for many samples.
    Samples,
    /// A dashed line without dots.
    Limit,
}

impl Axis {
    pub(super) fn linear(label: &str) -> Self {
        Self { label: label.to_owned(), ..Self::default() }
    }

    pub(super) fn logarithmic(label: &str) -> Self {
        Self { logarithmic: true, ..Self::linear(label) }
    }

    /// A vertical axis with one row for each name, from the top down. Use [`row`] for the y of a point.
    pub(super) fn rows(names: impl DoubleEndedIterator<Item = String>) -> Self {
        Self { categories: names.rev().map(|name| cut(&name)).collect(), ..Self::default() }
    }

    /// kuva clamps logarithmic axes at 1e-10.
    fn holds(&self, value: f64) -> bool {
        value.abs() < 1e30 && (!self.logarithmic || value > 1e-10)
    }

    /// A range slightly wider than the values, of which there is at least one.
    fn range(&self, values: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
        let (least, most) = (values.clone().fold(f64::MAX, f64::min), values.fold(f64::MIN, f64::max));
        if !self.categories.is_empty() {
            (0.4, self.categories.len() as f64 + 0.6)
        } else if self.logarithmic {
            // Wide enough to contain a tick at 1, 2 or 5.
            (least / 1.6, most * 1.6)
        } else {
            let margin = 0.05 * (most - least).max(0.1 * most.abs()).max(0.1);
            (least - margin, most + margin)
        }
    }
}

/// The y of row `index` of `count` on an axis made by [`Axis::rows`].
pub(super) fn row(index: usize, count: usize) -> f64 {
    (count - index) as f64
}

impl Chart {
    /// The plot as SVG; `None` if there is nothing to draw.
    pub(super) fn svg(mut self) -> Option<String> {
        for series in &mut self.series {
            series.points.retain(|&(x, y)| self.x.holds(x) && self.y.holds(y));
        }
        self.series.retain(|series| !series.points.is_empty());
        self.marks.retain(|&(at, _)| self.x.holds(at));
        if self.series.is_empty() {
            return None;
        }
        let plots: Vec<Plot> =
            self.series.iter().enumerate().flat_map(|(at, of)| self.plots(at, of)).collect();
        let layout = self.layout(&plots);
        Some(scalable(&kuva::render_to_svg(plots, layout)))
    }

    fn plots(&self, index: usize, series: &Series) -> Vec<Plot> {
        let (colour, points) = (format!("var(--plot-{})", index % COLOURS), || series.points.iter().copied());
        let mut line = LinePlot::new().with_data(points()).with_color(&colour).with_stroke_width(1.6);
        let mut dots = ScatterPlot::new().with_data(points()).with_color(&colour).with_size(3.5);
        if series.style == Style::Limit || index >= COLOURS {
            line = line.with_dashed();
        }
        if series.style == Style::Samples {
            return vec![dots.with_size(2.5).with_marker_opacity(0.4).into()];
        }
        let tooltips = points().map(|(x, y)| match self.y.categories.is_empty() {
            true => format!("{}: {}, {}", series.name, short(x), short(y)),
            false => format!("{}: {}", series.name, short(x)),
        });
        dots = dots.with_tooltips().with_tooltip_labels(tooltips);
        let name = cut(&series.name);
        match series.style {
            Style::Line => vec![line.with_legend(name).into(), dots.into()],
            Style::Limit => vec![line.with_legend(name).into()],
            Style::Dots | Style::Samples => vec![dots.with_legend(name).into()],
        }
    }

    fn layout(&self, plots: &[Plot]) -> Layout {
        let theme = Theme {
            background: "none".into(),
            axis_color: "var(--line)".into(),
            grid_color: "var(--grid)".into(),
            tick_color: "var(--line)".into(),
            text_color: "var(--text)".into(),
            legend_bg: "none".into(),
            legend_border: "none".into(),
            ..Theme::light()
        };
        let points = self.series.iter().flat_map(|series| &series.points);
        let x = self.x.range(points.clone().map(|point| point.0).chain(self.marks.iter().map(|mark| mark.0)));
        let y = self.y.range(points.map(|point| point.1));
        let least_rows = if self.y.categories.is_empty() { 15 } else { 3 };
        let rows = self.y.categories.len().max(self.series.len()).max(least_rows);
        let mut layout = Layout::auto_from_plots(plots)
            .with_theme(theme)
            .with_width(WIDTH)
            .with_height(90.0 + 19.0 * rows as f64)
            .with_font_family("inherit")
            .with_tick_size(11)
            .with_body_size(11)
            .with_label_size(12)
            .with_legend_box(false)
            .with_tick_format(TickFormat::Custom(Arc::new(short)))
            .with_x_label(&self.x.label)
            .with_x_axis_min(x.0)
            .with_x_axis_max(x.1)
            .with_y_axis_min(y.0)
            .with_y_axis_max(y.1);
        (layout.log_x, layout.log_y) = (self.x.logarithmic, self.y.logarithmic);
        layout = match self.y.categories.is_empty() {
            true => layout.with_y_label(&self.y.label),
            false => layout.with_y_categories(self.y.categories.clone()),
        };
        self.marks.iter().fold(layout, |layout, (at, label)| {
            let mut line = ReferenceLine::vertical(*at).with_color("var(--text)");
            line.label = (!label.is_empty()).then(|| label.clone());
            layout.with_reference_line(line)
        })
    }
}

/// Replaces the fixed size of an SVG by a view box, so that the page can scale it.
fn scalable(svg: &str) -> String {
    let size = |name: &str| svg.split_once(&format!(" {name}=\""))?.1.split('"').next();
    let Some((width, height)) = size("width").zip(size("height")) else { return svg.to_owned() };
    let fixed = format!(" width=\"{width}\" height=\"{height}\"");
    svg.replacen(&fixed, &format!(" viewBox=\"0 0 {width} {height}\" role=\"img\""), 1)
}

fn cut(label: &str) -> String {
    match label.char_indices().nth(LABEL_CHARS) {
        Some((end, _)) => format!("{}…", &label[..end]),
        None => label.to_owned(),
    }
}

/// A number with at most three decimals and an SI prefix.
fn short(value: f64) -> String {
    let steps =
        [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k"), (1.0, ""), (1e-3, "m"), (1e-6, "u"), (1e-9, "n")];
    let size = value.abs() * 1.000_001;
    let Some((scale, prefix)) = steps.into_iter().find(|&(scale, _)| size >= scale) else {
        return if size == 0.0 { "0".to_owned() } else { format!("{value:.1e}") };
    };
    // 0.05 reads better than 50m.
    let (scale, prefix) = if prefix == "m" { (1.0, "") } else { (scale, prefix) };
    let text = format!("{:.3}", value / scale);
    format!("{}{prefix}", text.trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn svg(points: Vec<(f64, f64)>) -> Option<String> {
        let series = vec![Series { name: "a < b & c".to_owned(), points, style: Style::Line }];
        let marks = vec![(2.0, "here".to_owned())];
        Chart { x: Axis::logarithmic("x"), y: Axis::linear("y"), series, marks }.svg()
    }

    #[test]
    fn only_points_that_the_axes_can_show_are_drawn() {
        let svg = svg(vec![(0.0, 1.0), (1.0, f64::NAN), (1.0, 0.0), (10.0, 5.0), (1e6, -3.0)]).unwrap();
        assert_eq!(svg.matches("<title>a &lt; b &amp; c: ").count(), 3, "{svg}");
        assert!(!svg.contains("NaN") && !svg.contains("a < b") && svg.contains("viewBox"), "{svg}");
    }

    #[test]
    fn one_point_is_enough_and_none_gives_no_plot() {
        assert!(svg(Vec::new()).is_none() && svg(vec![(0.0, 1.0), (1.0, 5e300)]).is_none());
        assert!(!svg(vec![(1.0, 0.0)]).unwrap().contains("NaN"));
    }

    #[test]
    fn labels_are_short() {
        let texts = [0.0, 0.05, 1.0, 100.0, 1_024.0, 2.5e9, 3e-7].map(short);
        assert_eq!(texts, ["0", "0.05", "1", "100", "1.024k", "2.5G", "300n"]);
    }
}
