//! Resolves settings from options, the environment, a context and defaults. Manages the contexts
//! file.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use serde::{Deserialize, Serialize};

use crate::client::ClusterClient;
use crate::credentials::{CredentialArgs, Token};
use crate::error::{CliError, Violation};
use crate::output::{ColorMode, OutputMode};
use crate::time::parse_timeout;

/// The clap ids of `--context` and of the settings that a context can store.
pub const SETTINGS: [&str; 9] = [
    "context",
    "endpoints",
    "ca",
    "cert",
    "key",
    "server_name",
    "token",
    "token_file",
    "output",
];

/// Options accepted by every command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalArgs {
    /// Context to use instead of the current one; an empty name selects no context
    #[arg(long, value_name = "NAME", env = "MERIDIAN_CONTEXT", global = true, add = context_names())]
    pub context: Option<String>,
    /// Nodes to try in order, as https://HOST:PORT (http:// without TLS)
    #[arg(
        long = "endpoint",
        value_name = "URL",
        env = "MERIDIAN_ENDPOINTS",
        global = true
    )]
    #[arg(value_delimiter = ',', default_value = "127.0.0.1:7001")]
    pub endpoints: Vec<String>,
    /// TLS and authentication options.
    #[command(flatten)]
    pub trust: CredentialArgs,
    /// Timeout for one request, including retries on all endpoints; 1ms to 1h
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_timeout)]
    #[arg(global = true)]
    pub timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value = "table", global = true)]
    #[arg(env = "MERIDIAN_OUTPUT", value_name = "FORMAT")]
    pub output: OutputMode,
    /// Coloured output
    #[arg(
        long,
        value_enum,
        value_name = "WHEN",
        default_value = "auto",
        global = true
    )]
    pub color: ColorMode,
    /// Print only ids, and no notes
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Report each endpoint that fails before trying the next
    #[arg(short, long, global = true, conflicts_with = "quiet")]
    pub verbose: bool,
    /// The source of each setting.
    #[arg(skip)]
    pub origins: SettingSources,
}

impl GlobalArgs {
    /// Returns a command that has only the global options.
    pub fn to_command() -> clap::Command {
        Self::augment_args(clap::Command::new("meridian"))
    }

    /// Builds a client for the configured endpoints.
    ///
    /// # Errors
    /// Returns [`CliError::Usage`] if an endpoint or a certificate is invalid.
    pub fn build_client(&self) -> Result<ClusterClient, CliError> {
        ClusterClient::new(&self.endpoints, &self.trust, self.timeout, self.verbose)
    }
}

/// Completes context names, without contacting a cluster.
pub fn context_names() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        let contexts = ContextsFile::load().unwrap_or_default().contexts;
        let named = |(name, saved): (String, ContextSettings)| {
            CompletionCandidate::new(name).help(Some(saved.endpoints.join(", ").into()))
        };
        contexts.into_iter().map(named).collect()
    })
}

/// The source of a setting, in ascending order of precedence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingSource {
    /// The built-in default.
    #[default]
    Default,
    /// The effective context.
    Context,
    /// An environment variable.
    Environment,
    /// A command-line option.
    CommandLine,
}

/// The source of each of [`SETTINGS`].
#[derive(Clone, Debug, Default)]
pub struct SettingSources(BTreeMap<&'static str, SettingSource>);

impl SettingSources {
    /// Records the settings that came from options or the environment.
    pub fn new(matches: &ArgMatches) -> Self {
        let origin = |id: &&'static str| match matches.value_source(id)? {
            ValueSource::CommandLine => Some((*id, SettingSource::CommandLine)),
            ValueSource::EnvVariable => Some((*id, SettingSource::Environment)),
            _ => None,
        };
        Self(SETTINGS.iter().filter_map(origin).collect())
    }

    /// Returns the source of a setting.
    pub fn source_of(&self, id: &str) -> SettingSource {
        self.0.get(id).copied().unwrap_or_default()
    }

    /// Applies the context's value, unless an option or the environment sets one.
    fn apply_context_value<T>(&mut self, id: &'static str, setting: &mut T, value: Option<T>) {
        if let (SettingSource::Default, Some(value)) = (self.source_of(id), value) {
            *setting = value;
            self.0.insert(id, SettingSource::Context);
        }
    }
}

/// The settings of one context. Relative paths start at the directory of the contexts file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ContextSettings {
    /// Node endpoints.
    pub endpoints: Vec<String>,
    /// CA certificate for verifying nodes.
    pub ca: Option<PathBuf>,
    /// Client certificate.
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate.
    pub key: Option<PathBuf>,
    /// Name the nodes' certificates must have.
    pub server_name: Option<String>,
    /// API key or token.
    pub token: Option<Token>,
    /// File containing the API key or token.
    pub token_file: Option<PathBuf>,
    /// Output format.
    pub output: Option<OutputMode>,
}

/// The contexts file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ContextsFile {
    /// Name of the current context.
    pub current: Option<String>,
    /// Name of the previous context.
    pub former: Option<String>,
    /// All contexts, by name.
    pub contexts: BTreeMap<String, ContextSettings>,
    #[serde(skip)]
    path: PathBuf,
}

impl ContextsFile {
    /// Returns `$MERIDIAN_CONFIG`, or the file in the user's configuration directory. The path is
    /// empty without a home directory.
    fn default_path() -> PathBuf {
        let set = |name: &str| {
            let value = std::env::var_os(name).filter(|value| !value.is_empty());
            value.map(PathBuf::from)
        };
        let usual = || {
            let home = || set("HOME").map(|home| home.join(".config"));
            set("XDG_CONFIG_HOME").or_else(home)
        };
        let usual = || usual().map(|config| config.join("meridian/config.toml"));
        set("MERIDIAN_CONFIG").or_else(usual).unwrap_or_default()
    }

    /// Loads the contexts file. A missing file counts as empty.
    ///
    /// # Errors
    /// Returns [`CliError::Invalid`] with line and column for invalid content, and
    /// [`CliError::Usage`] for an unreadable file.
    pub fn load() -> Result<Self, CliError> {
        Self::load_from(Self::default_path())
    }

    fn load_from(path: PathBuf) -> Result<Self, CliError> {
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            Err(error) => {
                let path = path.display();
                return Err(CliError::Usage(format!(
                    "cannot read {path}: {error}; set MERIDIAN_CONFIG to use another file"
                )));
            }
        };
        let read: Result<Self, _> =
            toml::from_str(&text).map_err(|error| parse_error(&path, &text, &error));
        Ok(Self { path, ..read? })
    }

    /// Returns the directory of the file, at which its relative paths start.
    pub fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    /// Returns the context with this name.
    ///
    /// # Errors
    /// Returns [`CliError::NotFound`], listing the existing contexts.
    pub fn get(&self, name: &str) -> Result<&ContextSettings, CliError> {
        self.contexts.get(name).ok_or_else(|| {
            let names: Vec<_> = self.contexts.keys().map(String::as_str).collect();
            let hint = match names.is_empty() {
                true => "add one with `meridian context add`".to_owned(),
                false => format!("there are {}", names.join(", ")),
            };
            let file = self.path.display();
            CliError::NotFound(format!("no context '{name}' in {file}: {hint}"))
        })
    }

    /// Replaces the file atomically. Only its owner can read it, because it may contain tokens.
    ///
    /// # Errors
    /// Returns [`CliError::Failed`] and leaves the file unchanged.
    pub fn save(&self) -> Result<(), CliError> {
        let failed = |why: String| {
            let file = self.path.display();
            CliError::Failed(format!("cannot write {file}: {why}; nothing was changed"))
        };
        let text = toml::to_string_pretty(self).map_err(|error| failed(error.to_string()))?;
        let write = || {
            // If the file is a symlink, replace its target.
            let path = self.path.canonicalize();
            let path = path.or_else(|_| std::path::absolute(&self.path))?;
            let folder = path.parent().unwrap_or(Path::new("/"));
            std::fs::create_dir_all(folder)?;
            // Temporary files have mode 0600.
            let mut file = tempfile::NamedTempFile::new_in(folder)?;
            file.write_all(text.as_bytes())?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            Ok::<_, std::io::Error>(())
        };
        write().map_err(|error| failed(error.to_string()))
    }

    /// Returns the requested or current context, if it applies. An empty name selects none.
    ///
    /// A context applies to other endpoints than its own only with an explicit `--context`. This
    /// keeps its credentials from being sent to unrelated nodes.
    ///
    /// # Errors
    /// Returns [`CliError::NotFound`] if the context does not exist.
    fn effective_context(
        &self,
        global: &GlobalArgs,
    ) -> Result<Option<(String, &ContextSettings)>, CliError> {
        let name = global.context.clone().or_else(|| self.current.clone());
        let Some(name) = name.filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        let saved = self.get(&name)?;
        let own: Vec<_> = saved
            .endpoints
            .iter()
            .map(|url| strip_scheme(url))
            .collect();
        let explicit = global.origins.source_of("context") == SettingSource::CommandLine;
        let applies = explicit
            || global.origins.source_of("endpoints") == SettingSource::Default
            || global
                .endpoints
                .iter()
                .all(|url| own.contains(&strip_scheme(url)));
        Ok(applies.then_some((name, saved)))
    }
}

/// Returns the endpoint without its scheme.
fn strip_scheme(url: &str) -> &str {
    let url = url.trim().trim_end_matches('/');
    url.split_once("://").map_or(url, |(_, host)| host)
}

fn parse_error(path: &Path, text: &str, error: &toml::de::Error) -> CliError {
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.map(|before| before.matches('\n').count() as u64 + 1);
    let column = before.map(|before| {
        let line = before.rsplit('\n').next().unwrap_or_default();
        line.chars().count() as u64 + 1
    });
    CliError::Invalid {
        summary: format!("{} cannot be used", path.display()),
        violations: vec![Violation {
            file: Some(path.display().to_string()),
            line,
            column,
            field: String::new(),
            // Omit the source line, which may contain a token.
            description: error.message().to_owned(),
        }],
    }
}

/// Fills unset settings from the effective context and resolves the credential.
///
/// # Errors
/// Fails if the contexts file or the token file is invalid, or if credentials conflict.
pub fn resolve_settings(global: &mut GlobalArgs) -> Result<(), CliError> {
    let contexts = ContextsFile::load()?;
    let effective = contexts.effective_context(global)?;
    let saved = effective.as_ref().map(|(_, saved)| (*saved).clone());
    global.context = effective.map(|(name, _)| name);
    if let Some(saved) = saved {
        apply_context(global, saved, contexts.directory());
    }
    resolve_credential(global)
}

fn apply_context(global: &mut GlobalArgs, saved: ContextSettings, folder: &Path) {
    let at = |path: Option<PathBuf>| path.map(|path| Some(folder.join(path)));
    let (origins, trust) = (&mut global.origins, &mut global.trust);
    let endpoints = Some(saved.endpoints).filter(|urls| !urls.is_empty());
    origins.apply_context_value("endpoints", &mut global.endpoints, endpoints);
    origins.apply_context_value("ca", &mut trust.ca, at(saved.ca));
    let name = saved.server_name.map(Some);
    origins.apply_context_value("server_name", &mut trust.server_name, name);
    origins.apply_context_value("output", &mut global.output, saved.output);
    let credential_ids = ["cert", "key", "token", "token_file"];
    if credential_ids
        .iter()
        .all(|id| origins.source_of(id) == SettingSource::Default)
    {
        origins.apply_context_value("cert", &mut trust.cert, at(saved.cert));
        origins.apply_context_value("key", &mut trust.key, at(saved.key));
        origins.apply_context_value("token", &mut trust.token, saved.token.map(Some));
        origins.apply_context_value("token_file", &mut trust.token_file, at(saved.token_file));
    }
}

/// Keeps only the credential with the highest precedence, and reads the token file.
///
/// # Errors
/// Returns [`CliError::Usage`] if one source sets two credentials, or the token file is unreadable.
pub fn resolve_credential(global: &mut GlobalArgs) -> Result<(), CliError> {
    let (origins, trust) = (&global.origins, &mut global.trust);
    let cert = origins.source_of("cert").max(origins.source_of("key"));
    let (token, file) = (origins.source_of("token"), origins.source_of("token_file"));
    let best = cert.max(token).max(file);
    if cert < best {
        (trust.cert, trust.key) = (None, None);
    }
    if token < best {
        trust.token = None;
    }
    if file < best {
        trust.token_file = None;
    }
    let present = [
        trust.cert.is_some() || trust.key.is_some(),
        trust.token.is_some(),
        trust.token_file.is_some(),
    ];
    if present.iter().filter(|way| **way).count() > 1 {
        return Err(CliError::Usage(
            "--cert, --token and --token-file are mutually exclusive; give one of them".to_owned(),
        ));
    }
    if let Some(file) = &trust.token_file {
        trust.token = Some(Token::from_file(file)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::{CommandFactory as _, FromArgMatches as _};

    const FILE: &str = r#"
current = "prod"

[contexts.prod]
endpoints = ["https://eu:7001", "https://us:7001"]
ca = "ca.pem"
cert = "ana.pem"
key = "/keys/ana.key"
output = "json"

[contexts.lab]
endpoints = ["http://127.0.0.1:7001"]
token = "mkey.lab.x"
"#;

    /// Returns the effective settings for `options`. Assumes that the environment sets none.
    fn resolve_with(options: &[&str]) -> GlobalArgs {
        let words = [&["meridian", "queues"], options].concat();
        let matches = Cli::command().try_get_matches_from(words).unwrap();
        let mut global = Cli::from_arg_matches(&matches).unwrap().global;
        global.origins = SettingSources::new(&matches);
        let contexts: ContextsFile = toml::from_str(FILE).unwrap();
        let in_force = contexts.effective_context(&global).unwrap();
        let in_force = in_force.map(|(name, saved)| (name, saved.clone()));
        if let Some((name, saved)) = in_force {
            global.context = Some(name);
            apply_context(&mut global, saved, Path::new("/home/ana"));
        }
        resolve_credential(&mut global).unwrap();
        global
    }

    #[test]
    fn options_override_the_context() {
        let usual = resolve_with(&[]);
        assert_eq!(usual.endpoints, ["https://eu:7001", "https://us:7001"]);
        assert_eq!(usual.trust.ca, Some("/home/ana/ca.pem".into()));
        assert_eq!(usual.trust.key, Some("/keys/ana.key".into()));
        assert_eq!(usual.output, OutputMode::Json);
        assert_eq!(usual.origins.source_of("ca"), SettingSource::Context);
        let nearer = resolve_with(&["-o", "yaml", "--ca", "other.pem"]);
        assert_eq!(nearer.output, OutputMode::Yaml);
        assert_eq!(nearer.trust.ca, Some("other.pem".into()));
        assert_eq!(nearer.trust.cert, Some("/home/ana/ana.pem".into()));
        let lab = resolve_with(&["--context", "lab"]);
        assert_eq!(lab.endpoints, ["http://127.0.0.1:7001"]);
        assert!(lab.trust.token.is_some() && lab.trust.cert.is_none());
        assert!(resolve_with(&["--context", ""]).trust.ca.is_none());
    }

    #[test]
    fn context_credentials_apply_only_to_its_endpoints() {
        let one = resolve_with(&["--endpoint", "us:7001"]);
        assert_eq!(one.endpoints, ["us:7001"]);
        assert!(one.trust.cert.is_some());
        let other = resolve_with(&["--endpoint", "http://127.0.0.1:7001"]);
        assert!(other.context.is_none() && other.trust.cert.is_none());
        assert_eq!(other.output, OutputMode::Table);
        let named = resolve_with(&["--endpoint", "https://new:7001", "--context", "prod"]);
        assert!(named.trust.cert.is_some());
    }

    #[test]
    fn uses_only_one_credential() {
        let token = resolve_with(&["--token", "mkey.site.x"]);
        assert!(token.trust.token.is_some() && token.trust.cert.is_none());
        let mut both = resolve_with(&["--token", "mkey.site.x"]);
        both.trust.token_file = Some("t".into());
        both.origins
            .0
            .insert("token_file", SettingSource::CommandLine);
        let error = resolve_credential(&mut both).unwrap_err().to_string();
        assert!(error.contains("give one of them"), "{error}");
    }

    #[test]
    fn parse_errors_have_a_position_and_no_secrets() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        std::fs::write(&path, "[contexts.a]\ntokn = \"mkey.a.secret\"\n").unwrap();
        let Err(CliError::Invalid { violations, .. }) = ContextsFile::load_from(path.clone())
        else {
            panic!("expected the file to be rejected");
        };
        let error = violations[0].to_string();
        assert!(error.contains("config.toml:2:1:"), "{error}");
        assert!(
            error.contains("tokn") && error.contains("token_file"),
            "{error}"
        );
        assert!(!error.contains("secret"), "{error}");
    }

    #[test]
    fn saved_file_is_private_and_round_trips() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/config.toml");
        let mut contexts: ContextsFile = toml::from_str(FILE).unwrap();
        contexts.path = path.clone();
        contexts.save().unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let read = ContextsFile::load_from(path).unwrap();
        assert_eq!(read.current.as_deref(), Some("prod"));
        let token = read.get("lab").unwrap().token.clone().unwrap();
        assert_eq!(String::from(token), "mkey.lab.x");
        let error = read.get("lap").unwrap_err().to_string();
        assert!(error.ends_with("there are lab, prod"), "{error}");
    }
}
