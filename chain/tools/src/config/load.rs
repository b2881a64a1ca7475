//! Loads the settings (flag > environment > file > default) and records the origin of each.

use std::path::PathBuf;

use figment::Figment;
use figment::providers::{Env, Serialized};
use serde::Serialize;
use serde_json::Value;
use tensor_chain::dir::holds_chain;
use tensor_kernels::devices::ISA_ENV;

use super::layers::{AsWritten, Named, check_keys, defaults, in_words, origin, read_file};
use super::{COMMAND_LINE, GlobalArgs, HIDDEN, PREFIX, Raw, SECRETS, variables};
use crate::exit::{Exit, Failure};
use crate::home;

/// One setting, for `config show`.
#[derive(Debug, Clone, Serialize)]
pub struct Setting {
    /// Key in the file.
    pub key: String,
    /// Value in force.
    pub value: String,
    /// Where it came from.
    pub origin: String,
}

/// The settings that a command line gives.
#[derive(Debug)]
pub struct Flags {
    file: Option<PathBuf>,
    values: Figment,
}

impl Flags {
    /// The flags that every command has.
    #[must_use]
    pub fn of(args: &GlobalArgs) -> Self {
        Self { file: args.config.clone(), values: Figment::new() }.and(args)
    }

    /// Adds flags that serialise under the keys of settings.
    #[must_use]
    pub fn and(self, flags: &impl Serialize) -> Self {
        Self { values: self.values.merge(Named(COMMAND_LINE, Serialized::defaults(flags))), ..self }
    }

    /// Reads the file and the environment, and puts the flags on top.
    ///
    /// # Errors
    /// Exit 10: a file that cannot be read, an unknown key in it, a value of the wrong type.
    pub fn load(self) -> Result<Loaded, Failure> {
        let bad = |message: String| Failure::new(Exit::BadConfig, message);
        let file = self.file.or_else(|| std::env::var_os(format!("{PREFIX}CONFIG")).map(PathBuf::from));
        let mut figment = Figment::from(Named("default", Serialized::defaults(Raw::default())));
        if let Some(path) = &file {
            figment = figment.merge(read_file(&home::expand(path)?).map_err(bad)?);
        }
        let defaults = defaults().map_err(bad)?;
        let figment = figment
            .merge(AsWritten { variables: Env::prefixed(PREFIX), defaults: &defaults })
            .merge(self.values);
        check_keys(&figment, &defaults).map_err(bad)?;
        let mut raw: Raw = figment.extract().map_err(|error| bad(in_words(error)))?;
        let mut values = serde_json::to_value(&raw).map_err(|error| bad(error.to_string()))?;
        // The first release took `~` literally. A chain created there must not be replaced by an empty one.
        if raw.data_dir.starts_with("~") && !holds_chain(&raw.data_dir) {
            raw.data_dir = home::expand(&raw.data_dir)?;
            values["data_dir"] = raw.data_dir.to_string_lossy().into();
        }
        let setting = |key: &String| Setting {
            key: key.clone(),
            value: shown(key, &values[key]),
            origin: origin(&figment, key),
        };
        let settings = defaults.keys().map(setting).chain(forced_level()).collect();
        Ok(Loaded { raw, settings, warnings: variables::warnings(&defaults) })
    }
}

/// The settings from all sources, before their values are checked.
#[derive(Debug)]
pub struct Loaded {
    /// The values.
    pub raw: Raw,
    /// Every setting with its origin, in a fixed order.
    pub settings: Vec<Setting>,
    /// Problems that do not stop a command, such as unknown environment variables.
    pub warnings: Vec<String>,
}

impl Loaded {
    /// Where the value of a setting came from.
    #[must_use]
    pub fn origin(&self, key: &str) -> &str {
        self.settings.iter().find(|setting| setting.key == key).map_or("", |setting| &setting.origin)
    }

    /// The error for a value that is out of range.
    #[must_use]
    pub fn invalid(&self, key: &str, value: &str, expected: &str) -> Failure {
        let origin = self.origin(key);
        Failure::new(Exit::BadConfig, format!("{key} = {value:?} (from {origin}): expected {expected}"))
    }
}

fn shown(key: &str, value: &Value) -> String {
    match value.as_str() {
        Some(text) if SECRETS.contains(&key) && !text.is_empty() => HIDDEN.to_owned(),
        Some(text) => text.to_owned(),
        None => value.to_string(),
    }
}

fn forced_level() -> Option<Setting> {
    let value = std::env::var_os(ISA_ENV).filter(|value| !value.is_empty())?.to_string_lossy().into_owned();
    Some(Setting { key: "isa".to_owned(), value, origin: format!("environment {ISA_ENV}") })
}
