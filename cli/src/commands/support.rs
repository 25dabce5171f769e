//! `meridian support-bundle`: what helps others to help, in one file and without personal data.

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

use super::{Context, agents, audit, cluster, config, context as contexts, doctor, queues};
use crate::args::{GlobalArgs, ConsistencyArgs};
use crate::error::CliError;
use crate::output::Output;
use crate::credentials::CredentialArgs;
use crate::view::{Agent, Leadership, Queue};
use crate::config_file::World;
use scrub::Scrub;

/// Records of the audit, and versions of the configuration, that are told.
const LATEST: u32 = 200;

const README: &str = "\
What a Meridian cluster looked like, for whoever is asked for help. `meridian support-bundle` made it.

People are told apart by names made up for this file alone, such as person-3fa9c1d2e4: agents, operators, keys of programs. There
are no chats in it, no texts that anybody wrote, no tokens, and no addresses but those of nodes. Names of queues, regions,
schedules, skills and languages are as they are. Look it through before you send it.

A part that could not be had says why, under `error`.
";

const AFTER_HELP: &str = "\
In it are versions, what every endpoint says of the cluster, the doctor's findings, configuration, queues, agents, leadership, levels
of logs, the end of the audit, and the settings of this command line. Name every node with --endpoint.
People get made-up names, the same throughout a file and others in the next. Chats, texts, tokens, and addresses that are not nodes' stay out.";

/// Gather what helps others to help into one file, without personal data.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct SupportCommand {
    /// The file; without it meridian-support-TIME.tar.gz here
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Where a node shows its metrics, such as https://10.0.0.1:9101/metrics, or http:// without TLS; repeat it for each
    #[arg(long, value_name = "URL", value_parser = page)]
    metrics: Vec<Uri>,
}

fn page(url: &str) -> Result<Uri, &'static str> {
    let names = |page: &Uri| {
        let speaks = matches!(page.scheme_str(), Some("http" | "https"));
        speaks && page.port().is_some()
    };
    let page = url.parse().ok().filter(names);
    page.ok_or("write it like https://10.0.0.1:9101/metrics")
}

#[derive(Serialize)]
struct Written {
    file: String,
    parts: usize,
    /// Parts that could not be had.
    missing: Vec<String>,
}

/// Runs it.
///
/// # Errors
/// When the file cannot be written. What cannot be asked is told in the file.
pub async fn run(
    context: &Context,
    global: &GlobalArgs,
    command: SupportCommand,
) -> Result<(), CliError> {
    let at = Timestamp::now();
    let name = format!("meridian-support-{}", at.strftime("%Y%m%dT%H%M%SZ"));
    let file = command.file.clone();
    let file = file.unwrap_or_else(|| format!("{name}.tar.gz").into());
    let mut parts = Parts::new(&context.output, 10 + command.metrics.len() as u64);
    gather(context, global, &command, &mut parts).await;
    let missing = parts.missing;
    let scrub = Scrub::new(parts.found.iter().map(|(_, part)| part));
    let mut files = vec![("README.txt".to_owned(), README.to_owned())];
    for (name, part) in parts.found {
        let text = match scrub.clean(part) {
            Value::String(text) => text,
            part => crate::output::encode_json(&part, true)?,
        };
        files.push((name, text));
    }
    let written = Written {
        file: file.display().to_string(),
        parts: files.len() - 1,
        missing,
    };
    pack(&file, &name, at.as_second(), &files).map_err(|error| {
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
                "{} has {} parts; look it through before you send it",
                written.file, written.parts
            ),
        })?;
    if !written.missing.is_empty() {
        let missing = written.missing.join(", ");
        let note = format!("these could not be had, and say why: {missing}");
        context.output.print_note(&note);
    }
    Ok(())
}

/// What was found, by the names of files.
struct Parts {
    bar: indicatif::ProgressBar,
    found: Vec<(String, Value)>,
    missing: Vec<String>,
}

impl Parts {
    fn new(output: &Output, steps: u64) -> Self {
        Self {
            bar: output.progress_bar(steps, "{bar:20} {pos}/{len} {msg}"),
            found: Vec::new(),
            missing: Vec::new(),
        }
    }

    /// Adds a part, or why there is none.
    async fn add<T: Serialize>(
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

async fn gather(context: &Context, global: &GlobalArgs, command: &SupportCommand, parts: &mut Parts) {
    let cluster = &context.cluster;
    let read = ConsistencyArgs::default();
    parts
        .add("program.json", async { Ok(program(global)) })
        .await;
    parts.add("status.json", cluster::collect_status(context)).await;
    let findings = async {
        let mut found = doctor::diagnose_cluster(context).await?.findings;
        for finding in &mut found {
            // Why somebody closed something follows who did.
            if finding.what.starts_with("it was closed at once by ")
                && let Some((done, _)) = finding.what.split_once(": ")
            {
                finding.what = done.to_owned();
            }
        }
        Ok(found)
    };
    parts.add("doctor.json", findings).await;
    let configuration = async { Ok(World::from(config::fetch_config(context, read).await?)) };
    parts.add("configuration.json", configuration).await;
    let history = config::fetch_history(context, LATEST, read);
    parts.add("configuration-history.json", history).await;
    let queues = async {
        let queues = queues::fetch_queues(context, read).await?.into_iter();
        Ok(queues.map(Queue::from).collect::<Vec<_>>())
    };
    parts.add("queues.json", queues).await;
    let agents = async {
        let agents = agents::fetch_agents(context, Default::default()).await?.into_iter();
        Ok(agents.map(Agent::from).collect::<Vec<_>>())
    };
    parts.add("agents.json", agents).await;
    let leadership = async { Ok(Leadership::from(cluster::fetch_leadership(cluster).await?)) };
    parts.add("leadership.json", leadership).await;
    let logged = async { Ok(cluster::get_or_set_log_filters(context, None).await?.0) };
    parts.add("logs.json", logged).await;
    parts
        .add("audit.json", audit::fetch_latest_redacted(context, LATEST.into()))
        .await;
    for (number, page) in command.metrics.iter().enumerate() {
        let name = format!("metrics-{}.txt", number + 1);
        let metrics = async {
            let page = fetch(page, &global.trust);
            let asked = tokio::time::timeout(cluster.timeout(), page).await;
            let late = || CliError::Failed("it does not answer".to_owned());
            asked.map_err(|_| late())?
        };
        parts.add(name, metrics).await;
    }
    parts.bar.finish_and_clear();
}

/// This program, and what it was told; of files only that they are given, as their names may be people's.
fn program(global: &GlobalArgs) -> Value {
    let settings = contexts::effective_settings(global).into_iter().map(|setting| {
        let told = ["endpoints", "server_name", "output"].contains(&setting.setting);
        let value = match setting.value {
            Some(_) if !told => Some("given".to_owned()),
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

/// A page as text.
async fn fetch(page: &Uri, trust: &CredentialArgs) -> Result<String, CliError> {
    let answer = match page.scheme_str() {
        Some("https") => {
            let stream = trust.build_connector("http/1.1")?.call(page.clone()).await;
            let stream = stream.map_err(|why| CliError::Failed(why.to_string()))?;
            ask(stream.into_inner(), page).await?
        }
        _ => ask(TcpStream::connect(host(page)).await?, page).await?,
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

fn host(page: &Uri) -> &str {
    page.authority().map_or("", |host| host.as_str())
}

/// What is answered, with its head. HTTP/1.0, so that it comes in one piece.
async fn ask(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    page: &Uri,
) -> std::io::Result<String> {
    let path = match page.path() {
        "/" => "/metrics",
        path => path,
    };
    let ask = format!("GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", host(page));
    stream.write_all(ask.as_bytes()).await?;
    let mut answer = Vec::new();
    match stream.read_to_end(&mut answer).await {
        // Whoever hangs up without TLS's last word has said something all the same.
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
    }
}

/// Writes the archive, whole or not at all, for its owner alone; never over another file.
fn pack(file: &Path, folder: &str, at: i64, files: &[(String, String)]) -> std::io::Result<()> {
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
    fn pages_of_metrics_are_read() {
        for good in ["http://h:9101", "https://h:9101/m/x"] {
            assert_eq!(host(&page(good).unwrap()), "h:9101");
        }
        for wrong in ["h:9101", "ftp://h:9101", "https://h/metrics", ""] {
            assert!(page(wrong).unwrap_err().contains("9101"), "{wrong}");
        }
    }
}
