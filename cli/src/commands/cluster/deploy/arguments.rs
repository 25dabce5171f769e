//! Parses the arguments of `meridian deploy`, and merges them into the deployment's record.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};

use clap::Args;

use super::error::{ArgumentError, DeployError, MissingOption};
use super::node_env::{
    ACME, ATTACHMENTS, BACKUP_TO, LOCAL_BACKUPS, PER_NODE, choose_default_store,
};
use super::record::{DeploymentRecord, ServerRecord};

/// The value of `--attachments` that turns them off.
const OFF: &str = "off";
/// The region of a single server.
const DEFAULT_REGION: &str = "main";
/// The first person's id if the login name is unsuitable.
const DEFAULT_USER: &str = "admin";
const NAME_BYTES_MAX: usize = 32;
/// The variables that the nodes need for an S3 store.
const S3_VARIABLES: [&str; 4] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_REGION",
    "AWS_ENDPOINT_URL",
];

/// Arguments of `meridian deploy`.
#[derive(Debug, Args)]
#[command(after_help = "\
Options are remembered, and running the command again is safe. Using Let's Encrypt accepts its \
subscriber agreement. Guides: docs/start/quickstart.md and docs/start/routing-only.md")]
pub struct DeployCommand {
    /// DNS names or IPv4 addresses of all 1, 3 or 5 servers; the region defaults to a name's first
    /// label
    #[arg(value_name = "[REGION=]HOST", value_parser = parse_server)]
    servers: Vec<ServerArgument>,
    /// Website that shows the chat, such as https://www.example.com; repeatable. Omit it for a
    /// cluster that only routes
    #[arg(long = "website", value_name = "ORIGIN", value_parser = parse_website)]
    pub(super) websites: Vec<String>,
    /// Get no public certificates, and use only the cluster's own CA; implied for a new cluster
    /// that has IP addresses and no website
    #[arg(long)]
    private: bool,
    /// First agent and operator; defaults to your login name
    #[arg(long, value_name = "ID", value_parser = parse_name)]
    user: Option<String>,
    /// Print a new one-time sign-in link, and end the previous one and its session
    #[arg(long)]
    pub(super) new_link: bool,
    /// Store attachments in s3://BUCKET/PREFIX, or turn them off; one server can use its disk
    #[arg(long, value_name = "STORE|off", value_parser = parse_attachments)]
    attachments: Option<String>,
    /// Write scheduled, encrypted backups to s3://BUCKET/PREFIX; a new single server otherwise
    /// keeps them on its disk
    #[arg(long, value_name = "STORE", value_parser = parse_store)]
    backup_to: Option<String>,
    /// Set a variable on every node; an empty value removes it; repeatable
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse_setting)]
    settings: Vec<(String, String)>,
    /// Give every node this secret file, such as smtp-password; repeatable
    #[arg(long = "secret", value_name = "FILE", value_parser = read_secret)]
    secrets: Vec<(String, String)>,
    /// Upgrade or roll back to this package; by default only new servers get one, from the current
    /// directory
    #[arg(long, value_name = "FILE")]
    pub(super) package: Option<PathBuf>,
    /// Account on the servers: root (default), or one with sudo that needs no password
    #[arg(long, value_name = "USER", value_parser = parse_name)]
    ssh_user: Option<String>,
    /// ACME directory of another certificate authority than Let's Encrypt
    #[arg(long, value_name = "URL", env = "MERIDIAN_ACME_DIRECTORY")]
    acme_directory: Option<String>,
    /// Name of the deployment and its context
    #[arg(long, default_value = "production", value_parser = parse_name)]
    pub(super) name: String,
}

/// A server on the command line.
#[derive(Clone, Debug)]
struct ServerArgument {
    region: Option<String>,
    host: String,
}

impl DeployCommand {
    /// Merges the arguments into the record. Returns the recorded servers that they omit.
    ///
    /// # Errors
    /// Fails if the arguments are incomplete, or contradict the record.
    pub(super) fn update_record(
        &self,
        record: &mut DeploymentRecord,
    ) -> Result<Vec<ServerRecord>, DeployError> {
        let omitted = self.update_servers(record)?;
        self.update_settings(record)?;
        record.secrets.extend(self.secrets.iter().cloned());

        if !self.websites.is_empty() {
            record.websites.clone_from(&self.websites);
        }
        // A website's visitors would not trust the cluster's CA, nor would the running clients of a
        // public cluster, so only the operator may decide that for them.
        let has_no_clients = !record.is_formed && record.websites.is_empty();
        let needs_own_ca = !record.servers.iter().all(ServerRecord::has_full_name);
        if self.private || (has_no_clients && needs_own_ca) {
            record.settings.insert(ACME.to_owned(), false.to_string());
        }

        let missing = list_missing_options(record);
        if !missing.is_empty() {
            return Err(DeployError::Missing(missing));
        }

        if let Some(user) = &self.ssh_user {
            record.ssh_user.clone_from(user);
        }
        if let Some(user) = &self.user {
            record.user.clone_from(user);
        }
        if record.user.is_empty() {
            record.user = choose_user();
        }
        Ok(omitted)
    }

    /// Lists the S3 stores that get this run's credentials, with their flags. A node has one set of
    /// credentials, so naming one store also replaces those of the other.
    pub(super) fn list_affected_stores<'a>(
        &'a self,
        record: &'a DeploymentRecord,
    ) -> Vec<(&'static str, &'a str)> {
        let mut stores = self.list_stores();
        if stores.is_empty() {
            return stores;
        }

        for (flag, variable) in [("--attachments", ATTACHMENTS), ("--backup-to", BACKUP_TO)] {
            if let Some(store) = record.find_setting(variable)
                && store.starts_with("s3://")
                && !stores.contains(&(flag, store))
            {
                stores.push((flag, store));
            }
        }
        stores
    }

    /// Lists the S3 stores among the arguments, with their flags.
    fn list_stores(&self) -> Vec<(&'static str, &str)> {
        let stores = [
            ("--attachments", self.attachments.as_deref()),
            ("--backup-to", self.backup_to.as_deref()),
        ];
        stores
            .into_iter()
            .filter_map(|(flag, store)| Some((flag, store.filter(|store| *store != OFF)?)))
            .collect()
    }

    fn update_servers(
        &self,
        record: &mut DeploymentRecord,
    ) -> Result<Vec<ServerRecord>, DeployError> {
        match self.servers.len() {
            0 => return Ok(Vec::new()),
            count if count.is_multiple_of(2) => return Err(DeployError::EvenCount(count)),
            _ => {}
        }

        let mut servers: Vec<ServerRecord> = Vec::new();
        for given in &self.servers {
            if servers.iter().any(|server| server.host == given.host) {
                return Err(DeployError::Repeated(given.host.clone()));
            }
            servers.push(self.resolve_server(given, record)?);
        }

        let mut omitted = std::mem::replace(&mut record.servers, servers);
        omitted.retain(|old| self.servers.iter().all(|given| given.host != old.host));
        Ok(omitted)
    }

    fn resolve_server(
        &self,
        given: &ServerArgument,
        record: &DeploymentRecord,
    ) -> Result<ServerRecord, DeployError> {
        if let Some(known) = record.servers.iter().find(|s| s.host == given.host) {
            if given.region.as_ref().is_some_and(|r| *r != known.region) {
                return Err(DeployError::RegionChanged {
                    host: known.host.clone(),
                    region: known.region.clone(),
                });
            }
            return Ok(known.clone());
        }

        let region = match &given.region {
            Some(region) => region.as_str(),
            None if self.servers.len() == 1 => DEFAULT_REGION,
            // `list_missing_options` asks for it.
            None if given.host.parse::<Ipv4Addr>().is_ok() => "",
            None => given.host.split('.').next().unwrap_or_default(),
        };
        Ok(ServerRecord {
            host: given.host.clone(),
            region: region.to_owned(),
            node_id: 0,
            has_joined: false,
        })
    }

    fn update_settings(&self, record: &mut DeploymentRecord) -> Result<(), DeployError> {
        if let Some(store) = &self.attachments {
            check_store_change(record, store)?;
        }

        let settings = &mut record.settings;
        if let Some(store) = &self.attachments {
            let store = if store == OFF { "" } else { store };
            settings.insert(ATTACHMENTS.to_owned(), store.to_owned());
        }
        if let Some(store) = &self.backup_to {
            settings.insert(BACKUP_TO.to_owned(), store.clone());
        }
        // No other node has a copy of a single server's data.
        if !record.is_formed && record.servers.len() == 1 && !settings.contains_key(BACKUP_TO) {
            settings.insert(BACKUP_TO.to_owned(), LOCAL_BACKUPS.to_owned());
        }
        if let Some(directory) = &self.acme_directory {
            settings.insert("MERIDIAN_ACME_DIRECTORY".to_owned(), directory.clone());
        }

        if !self.list_stores().is_empty() {
            for name in S3_VARIABLES {
                settings.insert(name.to_owned(), std::env::var(name).unwrap_or_default());
            }
        }
        settings.extend(self.settings.iter().cloned());
        Ok(())
    }
}

/// Lists everything that the record still lacks, so that one more attempt can succeed.
fn list_missing_options(record: &DeploymentRecord) -> Vec<MissingOption> {
    let servers = &record.servers;
    if servers.is_empty() {
        return vec![MissingOption::Servers];
    }

    let unplaced = servers.iter().filter(|server| server.region.is_empty());
    let mut missing: Vec<_> = unplaced
        .map(|server| MissingOption::Region(server.host.clone()))
        .collect();
    if !record.is_private()
        && let Some(server) = servers.iter().find(|server| !server.has_full_name())
    {
        missing.push(MissingOption::Private(server.host.clone()));
    }

    let uses_own_disk =
        !record.settings.contains_key(ATTACHMENTS) && !choose_default_store(record).is_empty();
    if servers.len() > 1 && uses_own_disk {
        missing.push(MissingOption::SharedStore);
    }
    missing
}

/// Rejects a value of `--attachments` that leaves files where no erasure reaches them.
fn check_store_change(record: &DeploymentRecord, new: &str) -> Result<(), DeployError> {
    let recorded = record.settings.get(ATTACHMENTS);
    let old = recorded.map_or(choose_default_store(record), String::as_str);
    if old.is_empty() || old == new {
        return Ok(());
    }

    if new == OFF && record.is_formed {
        return Err(DeployError::StoreAbandoned(old.to_owned()));
    }
    // The rollout moves the files of the default store by itself.
    if new != OFF && recorded.is_some() {
        return Err(DeployError::StoreChanged(old.to_owned()));
    }
    Ok(())
}

/// Returns the login name, if it names a person.
fn choose_user() -> String {
    let login = std::env::var("USER").unwrap_or_default().to_lowercase();
    let user = parse_name(&login).ok().filter(|name| name != "root");
    user.unwrap_or_else(|| DEFAULT_USER.to_owned())
}

fn parse_name(text: &str) -> Result<String, ArgumentError> {
    let is_plain = text
        .chars()
        .all(|c| is_lower_alphanumeric(c) || "-_.".contains(c));
    if !is_plain || !text.starts_with(is_lower_alphanumeric) || text.len() > NAME_BYTES_MAX {
        return Err(ArgumentError::Name);
    }
    Ok(text.to_owned())
}

fn is_lower_alphanumeric(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit()
}

fn is_dns_label(label: &str) -> bool {
    label.starts_with(is_lower_alphanumeric)
        && label.chars().all(|c| is_lower_alphanumeric(c) || c == '-')
}

fn parse_server(text: &str) -> Result<ServerArgument, ArgumentError> {
    let (region, host) = match text.split_once('=') {
        Some((region, host)) => (Some(parse_name(region)?), host),
        None => (None, text),
    };

    let host = host.trim_end_matches('.').to_ascii_lowercase();
    if host.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok() {
        return Err(ArgumentError::Ipv6Address);
    }
    if !host.split('.').all(is_dns_label) {
        return Err(ArgumentError::Host);
    }
    Ok(ServerArgument { region, host })
}

fn parse_website(text: &str) -> Result<String, ArgumentError> {
    let text = text.trim_end_matches('/').to_ascii_lowercase();
    let (scheme, authority) = text.split_once("://").unwrap_or(("https", &text));
    let (host, port) = authority.split_once(':').unwrap_or((authority, "443"));

    let is_secure = scheme == "https" || (scheme == "http" && host == "localhost");
    let mut labels = host.strip_prefix("*.").unwrap_or(host).split('.');
    if !is_secure || !labels.all(is_dns_label) || port.parse::<u16>().is_err() {
        return Err(ArgumentError::Website);
    }
    Ok(format!("{scheme}://{authority}"))
}

fn parse_store(text: &str) -> Result<String, ArgumentError> {
    if !text.starts_with("s3://") {
        return Err(ArgumentError::Store);
    }
    Ok(text.trim_end_matches('/').to_owned())
}

fn parse_attachments(text: &str) -> Result<String, ArgumentError> {
    if text == OFF {
        return Ok(OFF.to_owned());
    }
    parse_store(text)
}

fn parse_setting(text: &str) -> Result<(String, String), ArgumentError> {
    let (name, value) = text.split_once('=').ok_or(ArgumentError::Setting)?;

    let is_variable = name.starts_with(|c: char| c.is_ascii_uppercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_variable || value.contains(char::is_control) {
        return Err(ArgumentError::Setting);
    }
    if PER_NODE.contains(&name) {
        return Err(ArgumentError::Reserved);
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// Returns a secret's name and content.
fn read_secret(path: &str) -> Result<(String, String), ArgumentError> {
    let name = Path::new(path).file_name().unwrap_or_default();
    let name = parse_name(&name.to_string_lossy())?;
    Ok((name, std::fs::read_to_string(path)?))
}
