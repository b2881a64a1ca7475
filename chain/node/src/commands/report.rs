//! `report`: an HTML page about the chain in the data directory.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_tools::demo::report::chain_page;
use tensor_tools::demo::report_file::ReportFile;
use tensor_tools::demo::survey::Survey;
use tensor_tools::format::counted;
use tensor_tools::progress::Progress;
use tensor_tools::{home, output};

use crate::chain_dir;
use crate::config::Config;
use crate::exit::Failure;

/// Arguments of `report`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct ReportArgs {
    /// Where to write the page; an existing file is replaced.
    #[arg(long, value_name = "FILE", default_value = "tensorchain-report.html", alias = "report")]
    pub out: PathBuf,
}

#[derive(Serialize)]
struct Written {
    report: String,
    height: u64,
}

pub(super) fn run(config: &Config, args: &ReportArgs) -> Result<(), Failure> {
    let path = home::expand(&args.out)?;
    let file = ReportFile::at(&path)?;
    let chain = chain_dir::open_for_reading(config)?;
    let progress =
        Progress::new(&config.local(), "reading", usize::try_from(chain.height().0).unwrap_or(usize::MAX));
    let survey = Survey::of(&chain, || progress.step())?;
    drop(progress);
    chain_dir::close(chain)?;
    file.write(&path, &chain_page::html(&survey))?;
    let (report, height) = (args.out.display().to_string(), survey.tip.height.0);
    let text = format!("wrote a report of {} to {report}", counted(height, "block"));
    Ok(output::answer_as(config.output, &Written { report, height }, &text)?)
}
