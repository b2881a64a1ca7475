//! `cluster ticket`, `cluster tickets` and `cluster revoke-ticket`.

use chrono::{DateTime, SecondsFormat};
use serde::Serialize;
use tensor_client::{Admin, Ledger};
use tensor_cluster::ticket::Ticket;
use tensor_tools::{notice, output};

use crate::config::Config;
use crate::exit::Failure;
use tensor_server::http::{LONG_TICKET, LONG_TICKET_S};

/// Prints the ticket alone, so that it can be redirected into a file.
pub(super) fn issue(config: &Config, ledger: &Ledger, valid_for: u64) -> Result<(), Failure> {
    let ticket = &ledger.administer(|admin| admin.issue_ticket(valid_for))?;
    if valid_for > LONG_TICKET_S {
        notice::warning(
            &config.local(),
            format_args!("{LONG_TICKET}; `cluster revoke-ticket` ends it sooner"),
        );
    }
    Ok(output::answer_as(config.output, &Issued { id: id_of(ticket), ticket }, ticket)?)
}

pub(super) fn list(config: &Config, ledger: &Ledger) -> Result<(), Failure> {
    let tickets = ledger.administer(Admin::list_tickets)?;
    let mut table = format!("{:12}  {:20}  issuer", "id", "expires");
    for ticket in &tickets {
        let time = ticket.expires_unix_s.try_into().ok().and_then(|time| DateTime::from_timestamp(time, 0));
        let time = time.map_or("never".to_owned(), |time| time.to_rfc3339_opts(SecondsFormat::Secs, true));
        let issuer = ticket.issuer.as_deref().unwrap_or("(admin token)");
        table += &format!("\n{:12}  {time:20}  {issuer}", ticket.id);
    }
    Ok(output::field(config.output, "tickets", tickets, table)?)
}

/// `ticket` is an id, or a whole ticket.
pub(super) fn revoke(config: &Config, ledger: &Ledger, ticket: String) -> Result<(), Failure> {
    let id = id_of(&ticket).unwrap_or(ticket);
    ledger.administer(|admin| admin.revoke_ticket(&id))?;
    Ok(output::field(config.output, "revoked", &id, format_args!("revoked {id}"))?)
}

fn id_of(ticket: &str) -> Option<String> {
    Ticket::decode(ticket).ok().as_ref().map(Ticket::id)
}

#[derive(Serialize)]
struct Issued<'a> {
    ticket: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
}
