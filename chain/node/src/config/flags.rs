//! The flags that are settings of a node or its clients. Each is serialised under its key in the configuration file.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

/// Flags of every command that say how it reaches a chain.
#[derive(Debug, Default, Args, Serialize)]
#[command(next_help_heading = "Global options")]
#[non_exhaustive]
pub struct ConnectionArgs {
    /// Trust the CA certificates in this PEM file for https:// [default: the system's].
    #[arg(long, global = true, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Read the access token from this file; or set TENSORCHAIN_TOKEN.
    #[arg(long, global = true, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// How long to wait for another process to release the data directory [default: 30000].
    #[arg(long, global = true, value_name = "MS")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_timeout_ms: Option<u64>,
}

/// Flags of `node` that say how clients reach it.
#[derive(Debug, Default, Args, Serialize)]
#[non_exhaustive]
pub struct ApiArgs {
    /// Serve SQL over the Postgres protocol at this address; beyond loopback it needs TLS and a token.
    #[arg(long, value_name = "ADDRESS")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listen_pg: Option<SocketAddr>,
    /// Serve the API over TLS with the certificate chain in this PEM file.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key, as a PEM file.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<PathBuf>,
    /// A proxy terminates TLS: allow plain HTTP on any address. Tokens are still required.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub behind_proxy: bool,
    /// Read the admin token from this file; or set TENSORCHAIN_ADMIN_TOKEN.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_token_file: Option<PathBuf>,
}
