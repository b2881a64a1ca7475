//! `cluster ticket`, `cluster tickets` and `cluster revoke-ticket`.

use std::fmt;

use chrono::{DateTime, SecondsFormat};
use serde::Serialize;
use tensor_client::blocking::Node;
use tensor_client::{Admin, wire};
use tensor_cluster::ticket::Ticket;

use super::token::Revoked;
use crate::config::Config;
use crate::exit::Failure;
use crate::http::{LONG_TICKET, LONG_TICKET_S};
use crate::{notice, output};

pub(super) fn issue(config: &Config, node: &Node, admin: &Admin, valid_for: u64) -> Result<(), Failure> {
    let ticket = node.ask(admin.issue_ticket(valid_for))?;
    if valid_for > LONG_TICKET_S {
        notice::warning(config, format_args!("{LONG_TICKET}; `cluster revoke-ticket` ends it sooner"));
    }
    Ok(output::answer(config.output, &Issued { id: id_of(&ticket), ticket })?)
}

pub(super) fn list(config: &Config, node: &Node, admin: &Admin) -> Result<(), Failure> {
    Ok(output::answer(config.output, &Listed { tickets: node.ask(admin.list_tickets())? })?)
}

/// `ticket` is an id, or a whole ticket.
pub(super) fn revoke(config: &Config, node: &Node, admin: &Admin, ticket: String) -> Result<(), Failure> {
    let id = id_of(&ticket).unwrap_or(ticket);
    node.ask(admin.revoke_ticket(&id))?;
    Ok(output::answer(config.output, &Revoked { revoked: id })?)
}

fn id_of(ticket: &str) -> Option<String> {
    Ticket::decode(ticket).ok().as_ref().map(Ticket::id)
}

/// Prints the ticket alone, so that it can be redirected into a file.
#[derive(Serialize)]
struct Issued {
    ticket: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
}

impl fmt::Display for Issued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.ticket)
    }
}

#[derive(Serialize)]
struct Listed {
    tickets: Vec<wire::TicketInfo>,
}

impl fmt::Display for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:12}  {:20}  issuer", "id", "expires")?;
        for ticket in &self.tickets {
            let time =
                ticket.expires_unix_s.try_into().ok().and_then(|time| DateTime::from_timestamp(time, 0));
            let time =
                time.map_or("never".to_owned(), |time| time.to_rfc3339_opts(SecondsFormat::Secs, true));
            write!(
                f,
                "\n{:12}  {time:20}  {}",
                ticket.id,
                ticket.issuer.as_deref().unwrap_or("(admin token)")
            )?;
        }
        Ok(())
    }
}
