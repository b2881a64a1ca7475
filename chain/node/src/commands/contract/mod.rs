//! `contract`: adds, lists, removes and tries out the rules that every commit must satisfy.

mod rule_args;

use clap::{Args, Subcommand};
use tensor_chain::dir::holds_chain;
use tensor_client::wire::{self, Refused};
use tensor_client::{Ledger, LedgerError};
use tensor_tools::{notice, output};

use self::rule_args::NO_SHAPE;
pub use self::rule_args::RuleArgs;
use super::source::{self, Freshness};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use tensor_client::answers::QueryError;

/// The end of `contract --help`.
pub(crate) const HELP: &str = "Examples:
  tensorchain contract check --prefix rates/ --max-step 0.05
  tensorchain contract add calm --prefix rates/ --max-step 0.05
  tensorchain contract add in-stock --prefix stock/ --lower 0
  tensorchain contract add typical --subject delta --max-error 0.8
  tensorchain contract remove calm";

/// The name under which `check` reports a rule that is given only by flags.
const TRIAL_NAME: &str = "trial";

/// Subcommands of `contract`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum ContractAction {
    /// Add a rule, or replace the one with this name. On a cluster it needs the admin role.
    ///
    /// The rule applies to later writes, and stored vectors are not checked. It takes one shape, whose boundary
    /// is inside. Vectors are checked as they are stored, in 16-bit fixed point.
    #[non_exhaustive]
    Add {
        /// The rule's name: up to 64 letters, digits, '-', '_' or '.'.
        name: String,
        /// The rule.
        #[command(flatten)]
        rule: RuleArgs,
    },
    /// List the rules.
    #[non_exhaustive]
    List {
        /// Read consistency.
        #[command(flatten)]
        freshness: Freshness,
    },
    /// Remove a rule. On a cluster it needs the admin role.
    #[non_exhaustive]
    Remove {
        /// The rule's name.
        name: String,
    },
    /// Show what rules would have refused in the history. Changes nothing.
    ///
    /// Checks the rule that the flags describe, or else the stored rule NAME, or else all stored rules. Exits with 0
    /// whatever it finds.
    Check(CheckArgs),
}

/// Arguments of `contract check`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct CheckArgs {
    /// The stored rule to check; with a shape, the name to report.
    pub name: Option<String>,
    /// A rule to try.
    #[command(flatten)]
    pub rule: RuleArgs,
    /// The first block [default: 0].
    #[arg(long, value_name = "HEIGHT")]
    pub from: Option<u64>,
    /// The last block [default: the tip].
    #[arg(long, value_name = "HEIGHT")]
    pub to: Option<u64>,
    /// List the first N violations, at most 1,000; all are counted [default: 20].
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn run(config: &Config, action: ContractAction) -> Result<(), Failure> {
    match action {
        ContractAction::Add { name, rule } => {
            add(config, rule.rule(&name)?.ok_or_else(|| Failure::new(Exit::Usage, NO_SHAPE))?)
        }
        ContractAction::List { freshness } => source::show(config, freshness, Ledger::contract),
        ContractAction::Remove { name } => remove(config, &name),
        ContractAction::Check(args) => check(config, args),
    }
}

fn add(config: &Config, rule: wire::Rule) -> Result<(), Failure> {
    let (name, mut before) = (rule.name.clone(), Vec::new());
    let wants_only_vectors = rule.prefix.is_empty() && rule.subject != wire::Subject::Delta;
    let dir = || {
        if !holds_chain(&config.data_dir) {
            // A chain created here would have the default dimension for good.
            let dir = config.data_dir.display();
            let message = format!("no chain in {dir}: create one with `tensorchain init --dim N` first");
            return Err(Failure::new(Exit::Failed, message));
        }
        chain_dir::open(config)
    };
    source::write(config, dir, |ledger| {
        let admin = source::admin(config, ledger)?;
        before = ledger.contract()?.rules;
        Ok(admin.put_rule(&rule)?)
    })?;
    if before.iter().any(|old| old.name == name) {
        notice::info(&config.local(), format_args!("replaced the earlier rule {name:?}"));
    }
    if wants_only_vectors {
        let warning = "the rule covers every key, so values that are not vectors are now refused, such as the texts \
                       of `import`; --prefix narrows it";
        notice::warning(&config.local(), warning);
    }
    Ok(())
}

fn remove(config: &Config, name: &str) -> Result<(), Failure> {
    let remove =
        |ledger: &_| source::admin(config, ledger)?.remove_rule(name).map_err(|error| named(error, name));
    source::write(config, || chain_dir::open(config), remove)
}

fn check(config: &Config, args: CheckArgs) -> Result<(), Failure> {
    let CheckArgs { name, rule, from, to, limit, freshness } = args;
    let mut query = wire::ContractQuery::default();
    (query.from, query.to, query.limit) = (from, to, limit);
    match rule.rule(name.as_deref().unwrap_or(TRIAL_NAME))? {
        Some(rule) => query.rules.push(rule),
        None => query.name = name,
    }
    let checked = source::read(config, freshness, |ledger| Ok(ledger.check_contract(&query)))?;
    let checked = checked.map_err(|error| named(error, query.name.as_deref().unwrap_or_default()))?;
    Ok(output::answer(config.output, &checked)?)
}

/// Names a missing rule, as a directory does. A node's response does not repeat the name.
fn named(error: LedgerError, name: &str) -> Failure {
    match error.refused() {
        Some(Refused::NoSuchRule) => QueryError::NoSuchRule(name.to_owned()).into(),
        _ => error.into(),
    }
}
