//! `meridian certs`: creates a private CA and issues certificates, offline. Revokes them too.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use meridian_tls::ca::{CA_DAYS, CLIENT_DAYS, CertificateAuthority, IssuedCertificate, NODE_DAYS};
use meridian_tls::files::Pem;
use meridian_tls::x509::CertificateInfo;
use serde::Serialize;

use super::revoked_certs::{RevokeCertsArgs, list_revocations, revoke_certificates};
use crate::args::RoleArg;
use crate::commands::Context;
use crate::error::CliError;
use crate::output::{DisplayClock, Output, TableCell, Tabular, Tone};
use crate::time::rfc3339;

const AFTER_HELP: &str = "\
Give each node ca.pem and its own certificate and key. Never store ca.key on a node.";

/// Subcommands of `meridian certs`.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub enum CertsCommand {
    /// Create the cluster's CA; run this once
    Init(InitCaArgs),
    /// Issue a node certificate
    Node(NodeCertArgs),
    /// Issue a client certificate for a person or a service
    Client(ClientCertArgs),
    /// Show the subject, expiry and issuer of certificates
    Show(ShowCertsArgs),
    /// Revoke the client certificates that were issued to a name so far
    Revoke(RevokeCertsArgs),
    /// List the names whose certificates were revoked
    Revoked,
}

impl CertsCommand {
    /// Returns true if the command needs no cluster.
    pub fn is_local(&self) -> bool {
        !matches!(self, Self::Revoke(_) | Self::Revoked)
    }
}

/// Options shared by the commands that write certificates.
#[derive(Debug, Args)]
struct CertDirArgs {
    /// Directory for the CA and the issued certificates
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    /// Cluster name, as configured on the nodes
    #[arg(long, env = "MERIDIAN_CLUSTER", default_value = "meridian")]
    cluster: String,
    /// Overwrite existing files
    #[arg(long)]
    force: bool,
}

/// Arguments of `meridian certs init`.
#[derive(Debug, Args)]
pub struct InitCaArgs {
    #[command(flatten)]
    place: CertDirArgs,
    /// Validity in days
    #[arg(long, default_value_t = CA_DAYS, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
}

/// Arguments of `meridian certs node`.
#[derive(Debug, Args)]
pub struct NodeCertArgs {
    /// Node id
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    node_id: u64,
    /// Host name or IP address that clients connect to, without the port; repeatable
    #[arg(long = "address", value_name = "HOST")]
    addresses: Vec<String>,
    #[command(flatten)]
    place: CertDirArgs,
    /// Validity in days, limited by the CA's expiry
    #[arg(long, default_value_t = NODE_DAYS, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    days: u32,
}

/// Arguments of `meridian certs client`.
#[derive(Debug, Args)]
pub struct ClientCertArgs {
    /// Name of the person or service
    name: String,
    /// Role to grant in this cluster
    #[arg(long, value_enum)]
    role: RoleArg,
    #[command(flatten)]
    place: CertDirArgs,
    /// Validity in days, limited by the CA's expiry
    #[arg(long, default_value_t = CLIENT_DAYS, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    days: u32,
}

/// Arguments of `meridian certs show`.
#[derive(Debug, Args)]
pub struct ShowCertsArgs {
    /// PEM files, each with one or more certificates
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

/// One certificate in the output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct CertificateRow {
    file: String,
    subject: String,
    names: Vec<String>,
    authority: bool,
    valid_from: Option<String>,
    valid_until: Option<String>,
    signed_by: String,
    #[serde(skip)]
    until_ms: i64,
}

impl CertificateRow {
    fn new(file: &str, facts: CertificateInfo) -> Self {
        let until_ms = facts.not_after.as_millisecond();
        Self {
            file: file.to_owned(),
            subject: facts.subject,
            names: facts.names.iter().map(ToString::to_string).collect(),
            authority: facts.is_ca,
            valid_from: rfc3339(facts.not_before.as_millisecond()),
            valid_until: rfc3339(until_ms),
            signed_by: facts.issuer,
            until_ms,
        }
    }
}

impl Tabular for CertificateRow {
    const HEADER: &'static [&'static str] = &["file", "for", "until", "", "signed by", "names"];

    fn id(&self) -> String {
        self.file.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let tone = match self.until_ms < clock.now_ms {
            true => Tone::Bad,
            false => Tone::Plain,
        };
        let names = match self.names.as_slice() {
            [] => "-".to_owned(),
            names => names.join(" "),
        };
        vec![
            TableCell::from(&self.file),
            TableCell::from(&self.subject),
            TableCell(clock.format_local(self.until_ms), tone),
            TableCell(clock.format_relative(self.until_ms), tone),
            TableCell::from(&self.signed_by),
            TableCell::from(names),
        ]
    }
}

/// The files written for a new certificate.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct CertificateOutput {
    certificate: String,
    key: String,
    valid_until: Option<String>,
}

/// Runs the command. Calls `connect` only if it needs the cluster.
///
/// # Errors
/// Returns [`CliError::Usage`] for an invalid name and [`CliError::Failed`] for a file error.
/// Nothing is changed in either case.
pub async fn run(
    output: &Output,
    connect: impl FnOnce() -> Result<Context, CliError>,
    command: CertsCommand,
) -> Result<(), CliError> {
    match command {
        CertsCommand::Revoke(revoke) => revoke_certificates(&connect()?, revoke).await,
        CertsCommand::Revoked => list_revocations(&connect()?).await,
        CertsCommand::Init(InitCaArgs { place, days }) => {
            let (_, issued) = CertificateAuthority::new(&place.cluster, days)?;
            place.write_certificate(output, &issued, "ca", |_, key| {
                format!("Next: meridian certs node 1 --address HOST. Never store {key} on a node.")
            })
        }
        CertsCommand::Node(node) => {
            let (place, id) = (&node.place, node.node_id);
            let subject = (place.cluster.as_str(), id);
            let issued = place
                .load_ca()?
                .issue_node(subject, &node.addresses, node.days)?;
            let ca = place.dir.join("ca.pem");
            place.write_certificate(output, &issued, &format!("node-{id}"), |cert, key| {
                format!(
                    "Next: meridian-node --node-id {id} --ca {} --cert {cert} --key {key} ...",
                    ca.display()
                )
            })
        }
        CertsCommand::Client(client) => {
            let (place, name) = (&client.place, client.name.as_str());
            let subject = (name, client.role.as_str());
            let issued = place
                .load_ca()?
                .issue_client(&place.cluster, subject, client.days)?;
            let ca = place.dir.join("ca.pem");
            place.write_certificate(output, &issued, name, |cert, key| {
                format!(
                    "Next: meridian --endpoint https://HOST:7001 --ca {} --cert {cert} --key {key} ...",
                    ca.display()
                )
            })
        }
        CertsCommand::Show(ShowCertsArgs { files }) => {
            let mut rows = Vec::new();
            for file in files {
                let name = file.display().to_string();
                let facts = Pem::read(&file)?.certificate_infos()?.into_iter();
                rows.extend(facts.map(|facts| CertificateRow::new(&name, facts)));
            }
            output.print_list(&rows)
        }
    }
}

impl CertDirArgs {
    fn load_ca(&self) -> Result<CertificateAuthority, CliError> {
        let [certificate, key] = ["ca.pem", "ca.key"].map(|file| self.dir.join(file));
        if !certificate.exists() {
            return Err(CliError::Failed(format!(
                "{}: CA not found; create it with `meridian certs init`, or give its directory \
                 with --dir",
                certificate.display()
            )));
        }
        Ok(CertificateAuthority::load(&certificate, &key)?)
    }

    fn write_certificate(
        &self,
        output: &Output,
        issued: &IssuedCertificate,
        stem: &str,
        next: impl FnOnce(&str, &str) -> String,
    ) -> Result<(), CliError> {
        let (certificate, key) = issued.write_files(&self.dir, stem, self.force)?;
        let facts = Pem::read(&certificate)?.certificate_infos()?;
        let until_ms = facts
            .first()
            .map_or(0, |facts| facts.not_after.as_millisecond());
        let files = CertificateOutput {
            certificate: certificate.display().to_string(),
            key: key.display().to_string(),
            valid_until: rfc3339(until_ms),
        };
        output.print_document(&files, || {
            let until = DisplayClock::system().format_local(until_ms);
            format!("{} (until {until}), {}", files.certificate, files.key)
        })?;
        output.print_note(&next(&files.certificate, &files.key));
        Ok(())
    }
}
