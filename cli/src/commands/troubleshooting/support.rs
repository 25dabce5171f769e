//! `meridian support-bundle`: collects diagnostics into one archive, without personal data.

mod scrub;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::codegen::Service as _;
use tonic::transport::Uri;

use super::doctor;
use crate::args::ConsistencyArgs;
use crate::commands::chats_and_agents::{agents, queues};
use crate::commands::command_line::context as contexts;
use crate::commands::configuration::config;
use crate::commands::security::audit;
use crate::commands::{Context, cluster};
use crate::config_file::ConfigYaml;
use crate::credentials::CredentialArgs;
use crate::error::CliError;
use crate::output::Output;
use crate::settings::GlobalArgs;
use scrub::Scrubber;

/// Number of recent audit records and configuration versions to include.
const HISTORY_LIMIT: u32 = 200;

const README: &str = "\
Diagnostics of a Meridian cluster, collected by `meridian support-bundle`.

Agents, operators and API keys appear under pseudonyms that are unique to this bundle, such as
person-3fa9c1d2e4. The bundle has no chats, free text or tokens, and only the addresses of nodes.
Names of queues, regions, schedules, skills and languages are unchanged. Review it before sending.

If a part could not be collected, its file gives the reason under `error`.
";

const AFTER_HELP: &str = "\
Pass every node with --endpoint.

Included: versions, node status, doctor findings, configuration, queues, agents, leadership, \
log levels, recent audit records and CLI settings. People appear under per-bundle pseudonyms.
Excluded: chats, free text, tokens, and all addresses except those of nodes.";

/// Arguments of `meridian support-bundle`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct SupportCommand {
    /// Output file; defaults to ./meridian-support-TIME.tar.gz
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Metrics URL of a node, such as https://10.0.0.1:9101/metrics (http:// without TLS);
    /// repeatable
    #[arg(long, value_name = "URL", value_parser = parse_metrics_url)]
    metrics: Vec<Uri>,
}

fn parse_metrics_url(url: &str) -> Result<Uri, &'static str> {
    let names = |page: &Uri| {
        let speaks = matches!(page.scheme_str(), Some("http" | "https"));
        speaks && page.port().is_some()
    };
    let page = url.parse().ok().filter(names);
    page.ok_or("write it like https://10.0.0.1:9101/metrics")
}

#[derive(Serialize)]
struct BundleOutput {
    file: String,
    parts: usize,
    /// Parts that could not be collected.
    missing: Vec<String>,
}

/// Writes the bundle.
///
/// # Errors
/// Fails if the file cannot be written. Failed requests are recorded in the bundle instead.
pub async fn run(
    context: &Context,
    global: &GlobalArgs,
    command: SupportCommand,
) -> Result<(), CliError> {
    let at = Timestamp::now();
    let name = format!("meridian-support-{}", at.strftime("%Y%m%dT%H%M%SZ"));
    let file = command.file.clone();
    let file = file.unwrap_or_else(|| format!("{name}.tar.gz").into());
    let mut parts = BundleParts::new(&context.output, 10 + command.metrics.len() as u64);
    collect_parts(context, global, &command, &mut parts).await;
    let missing = parts.missing;
    let scrub = Scrubber::new(parts.found.iter().map(|(_, part)| part));
    let mut files = vec![("README.txt".to_owned(), README.to_owned())];
    for (name, part) in parts.found {
        let text = match scrub.scrub_value(part) {
            Value::String(text) => text,
            part => crate::output::encode_json(&part, true)?,
        };
        files.push((name, text));
    }
    let written = BundleOutput {
        file: file.display().to_string(),
        parts: files.len() - 1,
        missing,
    };
    write_archive(&file, &name, at.as_second(), &files).map_err(|error| {
        CliError::Failed(format!(
            "cannot write {}: {error}; name another file",
            written.file
        ))
    })?;
    context
        .output
        .print_document(&written, || match context.output.quiet {
            true => written.file.clone(),
            false => format!(
                "{} has {} parts; review it before sending",
                written.file, written.parts
            ),
        })?;
    if !written.missing.is_empty() {
        let missing = written.missing.join(", ");
        let note = format!("could not collect these parts (each file has the error): {missing}");
        context.output.print_note(&note);
    }
    Ok(())
}

/// The collected parts, by file name.
struct BundleParts {
    bar: indicatif::ProgressBar,
    found: Vec<(String, Value)>,
    missing: Vec<String>,
}

impl BundleParts {
    fn new(output: &Output, steps: u64) -> Self {
        Self {
            bar: output.progress_bar(steps, "{bar:20} {pos}/{len} {msg}"),
            found: Vec::new(),
            missing: Vec::new(),
        }
    }

    /// Adds a part, or the error that prevented collecting it.
    async fn collect_part<T: Serialize>(
        &mut self,
        name: impl Into<String>,
        part: impl Future<Output = Result<T, CliError>>,
    ) {
        let name = name.into();
        self.bar.set_message(name.clone());
        let value = |part: T| {
            serde_json::to_value(part).map_err(|error| CliError::Failed(error.to_string()))
        };
        let part = part.await.and_then(value).unwrap_or_else(|failure| {
            self.missing.push(name.clone());
            failure.to_json()
        });
        self.found.push((name, part));
        self.bar.inc(1);
    }
}

async fn collect_parts(
    context: &Context,
    global: &GlobalArgs,
    command: &SupportCommand,
    parts: &mut BundleParts,
) {
    let cluster = &context.cluster;
    let read = ConsistencyArgs::default();
    parts
        .collect_part("program.json", async { Ok(describe_cli(global)) })
        .await;
    parts
        .collect_part("status.json", cluster::collect_status(context))
        .await;
    let findings = async {
        let mut found = doctor::diagnose_cluster(context).await?.findings;
        for finding in &mut found {
            // Remove the free-text reason, which follows the actor's name.
            if finding.problem.starts_with("emergency close by ")
                && let Some((done, _)) = finding.problem.split_once(": ")
            {
                finding.problem = done.to_owned();
            }
        }
        Ok(found)
    };
    parts.collect_part("doctor.json", findings).await;
    let configuration = async {
        let configuration = config::fetch_config(context, read).await?;
        Ok(ConfigYaml::from(configuration))
    };
    parts
        .collect_part("configuration.json", configuration)
        .await;
    let history = async {
        let mut versions = config::fetch_history(context, HISTORY_LIMIT, read).await?;
        // Changed fields quote their values, which may be free text.
        for change in versions.iter_mut().flat_map(|version| &mut version.changes) {
            change.fields.clear();
        }
        Ok(versions)
    };
    parts
        .collect_part("configuration-history.json", history)
        .await;
    let queues = queues::fetch_queues(context, read);
    parts.collect_part("queues.json", queues).await;
    let agents = agents::fetch_agents(context, Default::default());
    parts.collect_part("agents.json", agents).await;
    let leadership = cluster::fetch_leadership(cluster);
    parts.collect_part("leadership.json", leadership).await;
    let logged = async { Ok(cluster::get_or_set_log_filters(context, None).await?.0) };
    parts.collect_part("logs.json", logged).await;
    parts
        .collect_part(
            "audit.json",
            audit::fetch_latest_redacted(context, HISTORY_LIMIT.into()),
        )
        .await;
    for (number, page) in command.metrics.iter().enumerate() {
        let name = format!("metrics-{}.txt", number + 1);
        let metrics = async {
            let page = fetch_metrics(page, &global.trust);
            let response = tokio::time::timeout(cluster.timeout(), page).await;
            let late = || CliError::Failed("timed out".to_owned());
            response.map_err(|_| late())?
        };
        parts.collect_part(name, metrics).await;
    }
    parts.bar.finish_and_clear();
}

/// Returns the CLI's version and settings. Paths appear only as "given", since they may contain
/// personal names.
fn describe_cli(global: &GlobalArgs) -> Value {
    let settings = contexts::effective_settings(global)
        .into_iter()
        .map(|setting| {
            let public = ["endpoints", "server_name", "output"].contains(&setting.setting);
            let value = match setting.value {
                Some(_) if !public => Some("given".to_owned()),
                value => value,
            };
            (setting.setting.to_owned(), value.into())
        });
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "os": std::env::consts::OS,
        "arch": std::env::consts::ARCH,
        "at": Timestamp::now().to_string(),
        "settings": settings.collect::<serde_json::Map<_, _>>(),
    })
}

/// Fetches a metrics page as text.
async fn fetch_metrics(page: &Uri, trust: &CredentialArgs) -> Result<String, CliError> {
    let answer = match page.scheme_str() {
        Some("https") => {
            let stream = trust.build_connector("http/1.1")?.call(page.clone()).await;
            let stream = stream.map_err(|why| CliError::Failed(why.to_string()))?;
            http_get(stream.into_inner(), page).await?
        }
        _ => http_get(TcpStream::connect(host_and_port(page)).await?, page).await?,
    };
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    match head.split(' ').nth(1) {
        Some("200") => Ok(body.to_owned()),
        _ => Err(CliError::Failed(format!(
            "there are no metrics at {page}: {}",
            head.lines().next().unwrap_or_default()
        ))),
    }
}

fn host_and_port(page: &Uri) -> &str {
    page.authority().map_or("", |host| host.as_str())
}

/// Sends a GET request and returns the raw response. HTTP/1.0 avoids chunked encoding.
async fn http_get(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    page: &Uri,
) -> std::io::Result<String> {
    let path = match page.path() {
        "/" => "/metrics",
        path => path,
    };
    let request = format!(
        "GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n",
        host_and_port(page)
    );
    stream.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    match stream.read_to_end(&mut answer).await {
        // Keep the response if the server closes without a TLS `close_notify`.
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
    }
}

/// Writes the archive atomically, readable only by its owner. Never overwrites a file.
fn write_archive(
    file: &Path,
    folder: &str,
    at: i64,
    files: &[(String, String)],
) -> std::io::Result<()> {
    let file = std::path::absolute(file)?;
    let place = file.parent().unwrap_or(Path::new("/"));
    let written = tempfile::NamedTempFile::new_in(place)?;
    let mut archive = tar::Builder::new(GzEncoder::new(&written, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(at.unsigned_abs());
        archive.append_data(&mut header, format!("{folder}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()?;
    written.as_file().sync_all()?;
    written.persist_noclobber(&file)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_metrics_urls() {
        for good in ["http://h:9101", "https://h:9101/m/x"] {
            assert_eq!(host_and_port(&parse_metrics_url(good).unwrap()), "h:9101");
        }
        for wrong in ["h:9101", "ftp://h:9101", "https://h/metrics", ""] {
            assert!(
                parse_metrics_url(wrong).unwrap_err().contains("9101"),
                "{wrong}"
            );
        }
    }
}
