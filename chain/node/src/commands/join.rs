//! The ticket with which `node` joins a cluster, and the client that presents it.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use tensor_client::Client;
use tensor_cluster::ticket::Ticket;

use crate::config::Config;
use crate::exit::{Exit, Failure};

const VARIABLE: &str = "TENSORCHAIN_JOIN";
/// More than any ticket, so that a wrong file is refused as too long without being read in full.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// The ticket from `--join`, `--join-file` or the environment, in that order. An empty variable counts as unset.
pub(super) fn ticket(flag: Option<&str>, file: Option<&Path>) -> Result<Option<Ticket>, Failure> {
    let decode = |text: &str, origin: &str| {
        Ticket::decode(text).map(Some).map_err(|error| Failure::new(Exit::Usage, format!("{origin}{error}")))
    };
    match (flag, file, std::env::var_os(VARIABLE).filter(|text| !text.is_empty())) {
        (Some(text), ..) => decode(text, ""),
        (None, Some(path), _) => {
            let origin = format!("--join-file {}: ", path.display());
            let mut bytes = Vec::new();
            File::open(path)
                .and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes))
                .map_err(|error| Failure::new(Exit::Usage, format!("{origin}{error}")))?;
            decode(&String::from_utf8_lossy(&bytes), &origin)
        }
        (None, None, Some(text)) => decode(&text.to_string_lossy(), &format!("{VARIABLE}: ")),
        (None, None, None) => Ok(None),
    }
}

/// A client for the members that the ticket names, and then for any `--endpoint`.
pub(super) fn client(config: &Config, ticket: &Ticket) -> Result<Client, Failure> {
    // A ticket names no scheme. The members are taken to be set up like this node.
    let has_tls = config.client.ca_file.is_some() || config.api.tls_cert.is_some() || config.api.behind_proxy;
    let scheme = if has_tls { "https" } else { "http" };
    let members = ticket.peers.iter().map(|peer| format!("{scheme}://{}", peer.http_address));
    let endpoints: Vec<String> = members.chain(config.endpoints.iter().cloned()).collect();
    config.connect(&endpoints)
}
