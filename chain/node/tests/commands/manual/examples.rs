//! The manual's examples do what they claim: `console` blocks print what they show, and Rust's assertions hold.

use std::error::Error;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tensor_tests::ports::reserve_address;

use super::{docs, pages};
use crate::workdir::Workdir;

/// Their commands replay the demo.
const SLOW_PAGES: [&str; 2] = ["reference/contracts.md", "reference/ledger.md"];
/// Their commands need a running node.
const NODE_PAGES: [&str; 2] = ["reference/gossip.md", "reference/http-api.md"];

/// A command, and the lines that the page shows below it.
struct Step {
    command: String,
    shown: Vec<String>,
}

impl Step {
    /// Whether the next line of the block belongs to the command.
    fn continues(&self) -> bool {
        let in_here_document = self.command.contains("<<END") && !self.command.ends_with("\nEND");
        in_here_document || self.command.ends_with('\\')
    }
}

fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    page.split(fence.as_str()).skip(1).map(|rest| rest.split_once("```").unwrap().0).collect()
}

fn steps(page: &Path) -> Vec<Step> {
    let text = fs::read_to_string(page).unwrap();
    let mut steps: Vec<Step> = Vec::new();
    for line in blocks(&text, "console").into_iter().flat_map(str::lines) {
        if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { command: command.to_owned(), shown: Vec::new() });
            continue;
        }
        let step = steps.last_mut().unwrap();
        if step.continues() {
            step.command += &format!("\n{line}");
        } else {
            step.shown.push(line.to_owned());
        }
    }
    steps
}

/// `…` stands for whatever differs between runs.
fn line_fits(pattern: &str, line: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == line };
    line.strip_prefix(start)
        .is_some_and(|line| (0..=line.len()).any(|at| line.get(at..).is_some_and(|end| line_fits(rest, end))))
}

/// A last line of only `…` stands for the rest of the output.
fn output_fits(shown: &[String], printed: &str) -> bool {
    let lines: Vec<_> = printed.lines().map(str::trim_end).collect();
    let is_cut_short = shown.last().is_some_and(|last| last == "…");
    let has_all_lines = lines.len() == shown.len() || is_cut_short && lines.len() > shown.len();
    has_all_lines && shown.iter().zip(lines).all(|(pattern, line)| line_fits(pattern, line))
}

/// Runs the steps in one shell, in an empty folder.
fn assert_prints_what_it_shows(steps: &[Step]) {
    assert!(!steps.is_empty());
    let dir = Workdir::new();

    // Cargo gives a test only the programs of its own package. The commands on files are the same code in both.
    let programs = dir.path("programs");
    fs::create_dir(&programs).unwrap();
    for name in ["tensorchain", "tensor-tools"] {
        symlink(env!("CARGO_BIN_EXE_tensorchain"), programs.join(name)).unwrap();
    }

    // A NUL ends each output, and the next command still sees the exit code.
    let script: String = steps
        .iter()
        .map(|step| format!("{{ {}\n}} 2>&1; code=$?; printf '\\0'; (exit $code)\n", step.command))
        .collect();
    let output = Command::new("sh")
        .args(["-c", &script])
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .env("HOME", dir.path("home"))
        .env("TENSORCHAIN_DEVICE", "simd") // a GPU's driver may write to stderr when `auto` opens it
        .current_dir(dir.path(""))
        .output()
        .unwrap();

    let printed = String::from_utf8(output.stdout).unwrap();
    assert_eq!(printed.matches('\0').count(), steps.len(), "{printed}");
    for (step, printed) in steps.iter().zip(printed.split('\0')) {
        assert!(output_fits(&step.shown, printed), "$ {}\n{printed}", step.command);
    }
}

#[test]
fn the_tutorial_and_other_pages_print_what_they_show() {
    let mut all = pages(&docs());
    all.retain(|page| !SLOW_PAGES.iter().chain(&NODE_PAGES).any(|name| page.ends_with(name)));
    all.retain(|page| !steps(page).is_empty());
    assert!(all.contains(&docs().join("tutorial.md")));

    for page in all {
        assert_prints_what_it_shows(&steps(&page));
    }
}

#[test]
#[ignore = "slow tier"]
fn the_pages_on_the_demo_print_what_they_show() {
    for name in SLOW_PAGES {
        assert_prints_what_it_shows(&steps(&docs().join(name)));
    }
}

/// A cluster of one node, which ends with the test.
struct Node {
    process: Child,
    url: String,
}

impl Node {
    fn start(dir: &Workdir) -> Self {
        let as_admin = |args: &str| {
            let mut command = dir.command(args);
            command.env("TENSORCHAIN_ADMIN_TOKEN", "0123456789abcdef0123456789abcdef");
            command
        };
        let peer = reserve_address();
        let http = reserve_address();
        let mut command = as_admin(&format!("node --listen-peer {peer} --listen-http {http}"));
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let node = Self { process, url: format!("http://{http}") };

        for args in ["cluster init --dim 384 --preset dense", "ready --wait"] {
            let output = as_admin(&format!("{args} --endpoint {}", node.url)).output().unwrap();
            assert!(output.status.success(), "{args}: {output:?}");
        }
        node
    }

    /// The command, sent to this node instead of the one that the page assumes.
    fn redirect(&self, command: &str) -> String {
        if command.starts_with("tensorchain ") {
            return format!("{command} --endpoint {}", self.url);
        }
        let redirected =
            command.replace("http://127.0.0.1:8001", &self.url).replace("http://127.0.0.1:8080", &self.url);
        assert_ne!(redirected, command, "the command names no address that this test knows");
        redirected
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
#[ignore = "slow tier"]
fn the_pages_on_a_node_print_what_they_show() {
    for name in NODE_PAGES {
        let dir = Workdir::new();
        let node = Node::start(&dir);
        let mut steps = steps(&docs().join(name));
        for step in &mut steps {
            step.command = node.redirect(&step.command);
        }
        assert_prints_what_it_shows(&steps);
    }
}

/// A doctest would need hidden lines, which Markdown shows. So the examples are copied here, and compared.
#[test]
fn each_rust_example_with_an_assertion_is_among_the_tests_below() {
    let without_spaces = |code: &str| code.split_whitespace().collect::<String>();
    let tests = without_spaces(include_str!("examples.rs"));
    let mut compared = 0;

    for page in pages(&docs()) {
        let text = fs::read_to_string(&page).unwrap();
        for example in blocks(&text, "rust").into_iter().filter(|example| example.contains("assert")) {
            let expected = without_spaces(&example.replace("\"ledger\"", "folder.path()"));
            assert!(tests.contains(&expected), "{}:\n{example}", page.display());
            compared += 1;
        }
    }
    assert!(compared >= 2);
}

#[test]
#[expect(clippy::print_stdout, reason = "the example prints")]
fn the_example_of_the_kernels_holds() -> Result<(), Box<dyn Error>> {
    use tensor_kernels::{DenseView, Kernels, Metric, Wanted};

    let kernels = Kernels::detect()?;
    let rows = DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?;
    let query = DenseView::new(&[0.0, 2.0], 1, 2)?;
    let run = kernels.search(rows, query, Metric::Cosine, Wanted::Top(2))?;
    assert_eq!(run.value[0][0].row, 1);
    println!("{}", run.info); // backend, instruction set, threads, time
    Ok(())
}

#[test]
fn the_example_of_the_ledger_holds() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;

    use tensor_chain::{Operation, TensorChain, TensorStore};

    let chain = TensorChain::new(TensorStore::open(folder.path())?, "node"); // TensorStore::new() is in memory
    chain.initialize()?;
    chain.put("greeting", "hello")?;

    let transaction = chain.begin()?;
    let greeting = transaction.get("greeting")?.unwrap_or_default();
    transaction.add_operation(Operation::Put { key: "copy".into(), data: greeting })?;
    let receipt = chain.commit(transaction)?;

    let proof = chain.prove("copy")?;
    assert_eq!(proof.verify(&receipt.hash, "copy")?, Some((receipt.height, &b"hello"[..])));
    chain.close()?;
    Ok(())
}
