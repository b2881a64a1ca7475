//! Renders a record as text, Markdown or HTML.
//!
//! The HTML is one page with inline SVG and CSS, light and dark, that loads nothing from the network.

mod chart;
pub(crate) mod cluster;
mod cluster_targets;
pub(crate) mod large;
pub(crate) mod machine;
mod markdown;
mod markup;
mod plots;
pub(crate) mod scoreboard;
mod summary;
mod sweep;
pub mod text;

pub use markdown::markdown;

use std::collections::BTreeSet;

use crate::record::environment::Environment;
use crate::record::timing::median;
use crate::record::{Case, Record};
use markup::escape;

/// A section of the page that needs certain cases.
struct Section {
    title: &'static str,
    caption: &'static str,
    draw: fn(&Record) -> Option<String>,
    /// The arguments of `tensor-bench` that measure those cases.
    command: &'static str,
}

const SECTIONS: [Section; 10] = [
    Section {
        title: "Summary",
        caption: "Our fastest case of each workload, at the lowest thread count measured. The ratio is the time of \
                  the best peer divided by ours or, where no peer was measured, that of the scalar reference.",
        draw: summary::summary,
        command: "peers",
    },
    Section {
        title: "Sweep",
        caption: "The settings that lose to the best peer or cost over 1.5 times what their neighbours predict, worst \
                  first, then every curve. Dashed lines mark such settings. Times are CPU time at one thread and \
                  wall-clock time at more.",
        draw: sweep::section,
        command: "sweep",
    },
    Section {
        title: "Throughput against dimension",
        caption: "Units per second, at the median time.",
        draw: plots::over_dimension,
        command: "search --dim 64,128,256,512,768",
    },
    Section {
        title: "Roofline",
        caption: "Operations per second against operations per byte read from memory. Dashed lines are the measured \
                  limits of this machine.",
        draw: plots::roofline,
        command: "all",
    },
    Section {
        title: "Speed against density",
        caption: "All pairs of rows of dimension 768, as sparse and as dense rows. Above the crossover, the other \
                  representation is faster.",
        draw: plots::over_density,
        command: "sparse --filter density",
    },
    Section {
        title: "All pairs against number of rows",
        caption: "Median wall-clock time of one run. The number of pairs grows with the square of the rows.",
        draw: plots::scaling,
        command: "sparse --filter scaling",
    },
    Section {
        title: "Recall against speed",
        caption: "Share of the true nearest neighbours that a search finds; 1 for an exact search.",
        draw: plots::recall,
        command: "search",
    },
    Section {
        title: "Published figures",
        caption: "The workloads for which Neumann's tensor_chain has published figures. Those are from other hardware, \
                  so a ratio shows only an order of magnitude.",
        draw: published,
        command: "published",
    },
    Section {
        title: "Spread of the samples",
        caption: "Each run's wall-clock time divided by the median of its case, limited to 0.5 to 2. A wide row \
                  means that other load disturbed the measurement.",
        draw: plots::spread,
        command: "kernels",
    },
    Section {
        title: "All cases",
        caption: "Of roof: share of the machine limit that bounds the case.",
        draw: cases,
        command: "all",
    },
];

/// The page: summary, plots, all cases, the environment, and the commands that would fill the missing sections.
#[must_use]
pub fn html(record: &Record) -> String {
    let mut sections = String::new();
    if let Some(rows) = scoreboard::summary(record).filter(|rows| !rows.is_empty()) {
        let table =
            markup::table(&scoreboard::HEAD.map(str::to_owned), rows.into_iter(), scoreboard::HEAD.len());
        sections += &section(
            "Scoreboard",
            &format!(
                "<p>Our speed over that of the best peer, at the lowest thread count measured.</p>\n{table}"
            ),
        );
    }

    let (drawn, missing) = drawn_sections(record);
    sections += &drawn;
    sections += &environment(record);
    if !missing.is_empty() {
        sections += &section("Not in this record", &format!("<ul>\n{missing}</ul>\n"));
    }

    let here = &record.environment;
    let warning = if here.profile == "release" {
        ""
    } else {
        " Not a release build: the times are not representative."
    };
    page(&format!("{} cases on {}, {}.{warning}", record.cases.len(), here.cpu, here.date), &sections)
}

/// The sections for which the record has cases, and a list item for each of the others.
fn drawn_sections(record: &Record) -> (String, String) {
    let mut sections = String::new();
    let mut missing = String::new();
    for Section { title, caption, draw, command } in SECTIONS {
        match draw(record) {
            Some(content) => sections += &section(title, &format!("<p>{caption}</p>\n{content}")),
            None => {
                missing += &format!("<li>{title}: <code>tensor-bench {command} --json FILE</code></li>\n")
            }
        }
    }
    (sections, missing)
}

fn published(record: &Record) -> Option<String> {
    let row = |case: &Case| {
        let time = if case.params.contains_key("published_s") {
            text::duration(median(&case.wall_s))
        } else {
            case.params.get("times_fewer").map(|_| "-".to_owned())?
        };
        Some([case.workload.clone(), case.variant.clone(), case.note.clone()?, time])
    };
    let mut rows = record.cases.iter().filter_map(row).peekable();
    rows.peek()?;
    Some(markup::table(&["workload", "input", "comparison", "our time"].map(str::to_owned), rows, 3))
}

fn environment(record: &Record) -> String {
    let threads = record.cases.iter().map(|case| case.threads).collect();
    section("Environment", &facts(&record.environment, &threads))
}

fn page(introduction: &str, sections: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>Tensor Chain benchmarks</title>\n<style>\n{}</style>\n</head>\n<body>\n<main>\n\
         <h1>Tensor Chain benchmarks</h1>\n<p>{}</p>\n{sections}</main>\n</body>\n</html>\n",
        include_str!("style.css"),
        escape(introduction)
    )
}

fn section(title: &str, content: &str) -> String {
    format!("<section>\n<h2>{title}</h2>\n{content}</section>\n")
}

fn facts(here: &Environment, threads: &BTreeSet<usize>) -> String {
    let list = |items: Vec<String>| if items.is_empty() { "none".to_owned() } else { items.join(", ") };
    let facts = [
        ("Processor", here.cpu.clone()),
        ("Instruction sets", here.isa.join(", ")),
        ("Cores", here.cores.to_string()),
        ("Threads measured", list(threads.iter().map(ToString::to_string).collect())),
        ("Caches", list(here.caches.iter().map(|c| format!("L{} {} KiB", c.level, c.bytes >> 10)).collect())),
        ("Memory", format!("{:.1} GiB", here.memory as f64 / f64::from(1 << 30))),
        ("Huge pages", here.huge_pages.clone()),
        ("System", here.os.clone()),
        ("Compiler", format!("{}, profile {}", here.rustc, here.profile)),
        ("Commit", here.commit.clone()),
        ("Input files", list(here.data.iter().map(|(name, hash)| format!("{name} sha256 {hash}")).collect())),
        ("Started", here.date.clone()),
    ];
    let facts = facts.map(|(name, value)| format!("<dt>{name}</dt><dd>{}</dd>\n", escape(&value)));
    format!("<dl>\n{}</dl>\n", facts.concat())
}

fn cases(record: &Record) -> Option<String> {
    let mut rows = text::rows(record).into_iter();
    let header = rows.next()?;
    (!record.cases.is_empty()).then(|| markup::table(&header, rows, text::NAMES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Case, Roof};

    /// Whether tags are closed in the order in which they were opened.
    fn is_well_formed(html: &str) -> bool {
        let mut open: Vec<&str> = Vec::new();
        for tag in html.split('<').skip(1) {
            let Some((tag, text)) = tag.split_once('>') else { return false };
            let name = tag.split([' ', '/']).find(|part| !part.is_empty()).unwrap_or_default();
            if text.contains('>') && name != "style" {
                return false;
            }
            match () {
                () if tag.starts_with('!') || tag.ends_with('/') || name == "meta" => {}
                () if tag.starts_with('/') => {
                    if open.pop() != Some(name) {
                        return false;
                    }
                }
                () => open.push(name),
            }
        }
        open.is_empty()
    }

    fn case(workload: &str, implementation: &str, number: &str, value: f64) -> Case {
        let mut case = Case::new(workload, implementation, &format!("{number} {value} <&>")).on("avx2", 1);
        case.params.insert(number.to_owned(), value);
        case.timed((vec![0.1, 0.2, 0.3], vec![0.1, 0.1, 0.1]), 1e6 * value, "rows")
    }

    #[test]
    fn a_page_without_cases_says_so_everywhere() {
        let page = html(&Record::new());
        assert!(is_well_formed(&page));
        assert_eq!(page.matches("<li>").count(), SECTIONS.len());
    }

    #[test]
    fn every_section_draws_its_cases() {
        let mut cases =
            vec![case("w2", "tensor-kernels", "dim", 128.0), case("w2", "tensor-kernels", "dim", 768.0)];
        cases[0].roof = Some(Roof { name: "f32".into(), rate: 1e9, unit: "op".into() });
        (cases[0].ops, cases[0].bytes) = (Some(1e8), Some(1e6));
        (cases[1].recall, cases[1].exact) = (Some(0.9), false);
        for case in &mut cases {
            case.params.insert("queries".into(), 10.0);
        }
        cases.extend([0.01, 0.1].map(|density| case("density", "tensor-kernels", "density", density)));
        cases.extend([0.2, 0.01].map(|density| case("density", "dense", "density", density)));
        cases.extend([1e3, 1e4].map(|rows| case("scaling", "tensor-kernels", "n", rows)));
        cases.extend([1.0, 10.0].map(|k| case("sweep/search/k/data", "tensor-kernels", "value", k)));
        cases.extend([0.0, 1.0].map(|at| case("sweep/search/order/data", "tensor-kernels", "choice", at)));
        let mut limit = case("limits", "this machine", "n", 1.0);
        "DRAM read".clone_into(&mut limit.variant);
        "B".clone_into(&mut limit.unit);
        cases.push(limit);
        let published = case("commit", "tensor-chain", "published_s", 1.0);
        cases.push(Case { note: Some("twice as fast".to_owned()), ..published });
        let page = html(&Record { cases, ..Record::new() });
        assert!(is_well_formed(&page), "{page}");
        assert!(!page.contains("Not in this record"), "{page}");
        let at = |text: &str| page.find(text).unwrap();
        assert!(at("<h2>") == at("<h2>Summary") && at("<svg") < at("<h2>All cases"));
        // An XML namespace is a name, not a download.
        let page = page.replace("xmlns=\"http://www.w3.org/2000/svg\"", "");
        assert!(!page.contains("http") && !page.contains("<script") && !page.contains("NaN"));
    }

    #[test]
    fn the_well_formed_check_can_fail() {
        assert!(is_well_formed("<a><b x=\"1\"/>t</a>"));
        assert!(
            !is_well_formed("<a><b></a></b>") && !is_well_formed("<a>") && !is_well_formed("<a>1 > 0</a>")
        );
    }
}
