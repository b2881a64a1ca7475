//! `init`: creates a chain with chosen parameters. `cluster init` takes the same flags.

use serde::Serialize;
use tensor_chain::Parameters;
use tensor_client::wire;
use tensor_tools::commands::parameters::InitArgs;
use tensor_tools::output;

use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};

#[derive(Serialize)]
struct Initialized {
    created: bool,
    data_dir: String,
    parameters: wire::Parameters,
}

pub(super) fn run(config: &Config, args: &InitArgs) -> Result<(), Failure> {
    let chosen = args.parameters()?;
    let (chain, created) = chain_dir::open_or_create_with(&config.local(), chosen)?;
    let found = Parameters::from(chain.params()?);
    chain_dir::close(chain)?;
    let data_dir = config.data_dir.display().to_string();
    if found != chosen {
        let message = format!(
            "the chain in {data_dir} has other parameters, which cannot be changed: {found}; \
             choose another directory with --data-dir"
        );
        return Err(Failure::new(Exit::Failed, message));
    }
    let what = if created { "created a chain" } else { "a chain already exists" };
    let text = format!("{what} in {data_dir}: {chosen}");
    Ok(output::answer_as(
        config.output,
        &Initialized { created, data_dir, parameters: chosen.into() },
        &text,
    )?)
}
