//! A report as one HTML file that loads nothing and runs nothing, in light and dark.

use super::shortened;

/// A whole document. `body` is HTML.
#[must_use]
pub fn page(title: &str, body: &str) -> String {
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<style>
{style}</style>
</head>
<body>
<main>
<h1>{title}</h1>
{body}</main>
</body>
</html>
"#,
        title = escape(title),
        style = include_str!("style.css"),
    )
}

/// A panel with a heading and a note. `content` is HTML.
#[must_use]
pub fn section(title: &str, note: &str, content: &str) -> String {
    format!("<section><h2>{}</h2>\n<p>{}</p>\n{content}\n</section>\n", escape(title), escape(note))
}

/// A panel of named figures.
#[must_use]
pub fn facts(facts: &[(&str, String)]) -> String {
    let fact = |(name, value): &(&str, String)| {
        format!("<div><dt>{}</dt><dd>{}</dd></div>\n", escape(name), escape(value))
    };
    format!("<section><dl>\n{}</dl></section>\n", facts.iter().map(fact).collect::<String>())
}

/// A table of texts, which are no HTML and are [`shortened`].
#[must_use]
pub fn table<const N: usize>(headings: [&str; N], lines: impl Iterator<Item = [String; N]>) -> String {
    let head = headings.map(|heading| format!("<th>{}</th>", escape(heading))).concat();
    let line = |cells: [String; N]| {
        format!(
            "<tr>{}</tr>\n",
            cells.map(|cell| format!("<td dir=\"auto\">{}</td>", escape(&shortened(&cell)))).concat()
        )
    };
    format!("<table><tr>{head}</tr>\n{}</table>", lines.map(line).collect::<String>())
}

/// A bar for a cell of a table, which fills this share of it.
#[must_use]
pub fn bar(share: f64) -> String {
    let percent = if share > 0.0 { (100.0 * share).max(0.3) } else { 0.0 };
    format!("<div class=\"bar\" style=\"width: {percent:.1}%\"></div>")
}

/// Text as HTML shows it.
#[must_use]
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
