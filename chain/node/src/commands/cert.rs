//! `cert`: creates a certificate authority and TLS certificates for nodes.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde::Serialize;
use tensor_chain::hash::sha256;
use tensor_server::tls::{is_host, is_signed_by};
use tensor_tools::output;

use crate::config::Config;
use crate::exit::{Exit, Failure};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Lifetime of the CA, and the longest of a node's certificate.
const CA_DAYS: u32 = 3_650;
const PUBLIC: u32 = 0o644;
const PRIVATE: u32 = 0o600;

/// Arguments of `cert`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct CertArgs {
    /// One argument per node: the host names and IP addresses that clients use for it, separated by commas. The
    /// first one names its files, HOST.pem and HOST.key.
    #[arg(value_name = "HOSTS", required = true, value_parser = hosts)]
    nodes: Vec<Hosts>,
    /// Where the files go. The CA in it (ca.pem and ca.key) is used, or created if there is none.
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    /// How long the nodes' certificates are valid.
    #[arg(long, default_value_t = 730, value_parser = clap::value_parser!(u32).range(1..=i64::from(CA_DAYS)))]
    days: u32,
}

/// The names of one node; at least one.
#[derive(Debug, Clone)]
struct Hosts(Vec<String>);

fn hosts(text: &str) -> Result<Hosts, String> {
    let host = |host: &str| match host.parse::<IpAddr>() {
        Ok(address) if address.is_unspecified() => Err(format!("clients cannot connect to {host}")),
        _ if is_host(host) => Ok(host.to_ascii_lowercase()),
        _ => Err(format!("{host:?} is not a host name or an IP address (give no scheme and no port)")),
    };
    text.split(',').map(host).collect::<Result<_, _>>().map(Hosts)
}

#[derive(Serialize)]
struct Issued {
    ca_file: PathBuf,
    ca_created: bool,
    days: u32,
    nodes: Vec<NodeFiles>,
}

#[derive(Serialize)]
struct NodeFiles {
    hosts: Vec<String>,
    tls_cert: PathBuf,
    tls_key: PathBuf,
}

impl fmt::Display for Issued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.ca_created { "new" } else { "existing" };
        writeln!(f, "{}: {state} CA, for --ca-file; keep ca.key off the nodes", self.ca_file.display())?;
        for NodeFiles { hosts, tls_cert, tls_key } in &self.nodes {
            let (cert, key, hosts) = (tls_cert.display(), tls_key.display(), hosts.join(", "));
            writeln!(f, "{cert}, {key}: for {hosts}, valid for {} days", self.days)?;
        }
        Ok(())
    }
}

/// A file to create.
struct NewFile {
    path: PathBuf,
    text: String,
    mode: u32,
}

pub(super) fn run(config: &Config, CertArgs { nodes, dir, days }: CertArgs) -> Result<(), Failure> {
    let (ca_file, ca_key_file) = (dir.join("ca.pem"), dir.join("ca.key"));
    let mut files = Vec::new();
    let ca_created = !exists(&ca_file) && !exists(&ca_key_file);
    let (ca_pem, ca_key) = if ca_created {
        let key = KeyPair::generate().map_err(failed)?;
        let pem = ca_params(&key).self_signed(&key).map_err(failed)?.pem();
        files.push(NewFile { path: ca_key_file.clone(), text: key.serialize_pem(), mode: PRIVATE });
        files.push(NewFile { path: ca_file.clone(), text: pem.clone(), mode: PUBLIC });
        (pem, key)
    } else {
        let key = KeyPair::from_pem(&read(&ca_key_file)?);
        (read(&ca_file)?, key.map_err(|_| of_file(&ca_key_file, "holds no PEM private key"))?)
    };
    let issuer = Issuer::new(ca_params(&ca_key), ca_key);
    let mut issued = Issued { ca_file, ca_created, days, nodes: Vec::new() };
    for Hosts(hosts) in nodes {
        let key = KeyPair::generate().map_err(failed)?;
        let pem = node_params(&hosts, days)?.signed_by(&key, &issuer).map_err(failed)?.pem();
        if !is_signed_by(&pem, &ca_pem) {
            let reason = "was not created by this command with the ca.key beside it";
            return Err(of_file(&issued.ca_file, reason));
        }
        let stem = hosts[0].replace([':', '*'], "_");
        let (tls_cert, tls_key) = (dir.join(format!("{stem}.pem")), dir.join(format!("{stem}.key")));
        files.push(NewFile { path: tls_key.clone(), text: key.serialize_pem(), mode: PRIVATE });
        files.push(NewFile { path: tls_cert.clone(), text: pem, mode: PUBLIC });
        issued.nodes.push(NodeFiles { hosts, tls_cert, tls_key });
    }
    create_all(&dir, &files)?;
    Ok(output::answer(config.output, &issued)?)
}

/// The CA's name follows from its key, so that it can sign again later without parsing its certificate.
fn ca_params(key: &KeyPair) -> CertificateParams {
    let id: String = sha256(&[key.public_key_raw()])[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    let mut params = dated(CertificateParams::default(), CA_DAYS);
    params.distinguished_name.push(DnType::CommonName, format!("Tensor Chain CA {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn node_params(hosts: &[String], days: u32) -> Result<CertificateParams, Failure> {
    let mut params = dated(CertificateParams::new(hosts).map_err(failed)?, days);
    params.distinguished_name.push(DnType::CommonName, "Tensor Chain node");
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Valid from yesterday, for clients whose clocks are behind.
fn dated(mut params: CertificateParams, days: u32) -> CertificateParams {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
    params
}

/// Creates all files or none.
fn create_all(dir: &Path, files: &[NewFile]) -> Result<(), Failure> {
    let mut paths = BTreeSet::new();
    for NewFile { path, .. } in files {
        if exists(path) {
            return Err(of_file(path, "exists and is not overwritten; to renew it, move it away first"));
        }
        if !paths.insert(path) {
            let message =
                format!("{} would be written twice: give each node its own first name", path.display());
            return Err(Failure::new(Exit::Usage, message));
        }
    }
    fs::create_dir_all(dir).map_err(|error| of_file(dir, error))?;
    let mut created = Vec::new();
    for NewFile { path, text, mode } in files {
        let written = OpenOptions::new().write(true).create_new(true).mode(*mode).open(path).and_then(
            |mut file| -> io::Result<()> {
                created.push(path);
                file.write_all(text.as_bytes())?;
                file.sync_all()
            },
        );
        if let Err(error) = written {
            for path in created {
                // The first error is the one to report.
                let _ = fs::remove_file(path);
            }
            return Err(of_file(path, error));
        }
    }
    Ok(())
}

/// Also true of a dangling symlink.
fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn read(file: &Path) -> Result<String, Failure> {
    fs::read_to_string(file).map_err(|error| of_file(file, format!("needed to sign with this CA: {error}")))
}

fn of_file(file: &Path, reason: impl fmt::Display) -> Failure {
    Failure::new(Exit::Failed, format!("{}: {reason}", file.display()))
}

fn failed(error: rcgen::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot create a certificate: {error}"))
}
