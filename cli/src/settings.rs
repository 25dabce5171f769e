//! Where settings come from: an option, the environment, a context or the default, and the file that keeps contexts.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::ArgMatches;
use clap::parser::ValueSource;
use serde::{Deserialize, Serialize};

use crate::args::GlobalArgs;
use crate::error::{CliError, Violation};
use crate::output::OutputMode;
use crate::credentials::Token;

/// Settings that a context may keep, as their options are known to clap, and the context itself.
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

/// Where a setting comes from; the greater outranks the lesser.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// Nobody says anything else.
    #[default]
    Default,
    /// The context in force.
    Context,
    /// A variable.
    Environment,
    /// An option.
    CommandLine,
}

/// Where each of [`SETTINGS`] comes from.
#[derive(Clone, Debug, Default)]
pub struct Origins(BTreeMap<&'static str, Origin>);

impl Origins {
    /// As the command line was read.
    pub fn new(matches: &ArgMatches) -> Self {
        let origin = |id: &&'static str| match matches.value_source(id)? {
            ValueSource::CommandLine => Some((*id, Origin::CommandLine)),
            ValueSource::EnvVariable => Some((*id, Origin::Environment)),
            _ => None,
        };
        Self(SETTINGS.iter().filter_map(origin).collect())
    }

    /// Where this setting comes from.
    pub fn of(&self, id: &str) -> Origin {
        self.0.get(id).copied().unwrap_or_default()
    }

    /// Takes what the context says, unless something outranks it.
    fn take<T>(&mut self, id: &'static str, setting: &mut T, said: Option<T>) {
        if let (Origin::Default, Some(said)) = (self.of(id), said) {
            *setting = said;
            self.0.insert(id, Origin::Context);
        }
    }
}

/// What a context says; paths that are not absolute begin where the file is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Saved {
    /// Nodes to ask.
    pub endpoints: Vec<String>,
    /// Authority of the nodes' certificates.
    pub ca: Option<PathBuf>,
    /// Certificate to show.
    pub cert: Option<PathBuf>,
    /// Its private key.
    pub key: Option<PathBuf>,
    /// Name the nodes' certificates must have.
    pub server_name: Option<String>,
    /// Key or token to show.
    pub token: Option<Token>,
    /// File with it.
    pub token_file: Option<PathBuf>,
    /// How results are written.
    pub output: Option<OutputMode>,
}

/// The file of contexts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Contexts {
    /// The one in use.
    pub current: Option<String>,
    /// The one that was in use before it.
    pub former: Option<String>,
    /// All of them.
    pub contexts: BTreeMap<String, Saved>,
    #[serde(skip)]
    path: PathBuf,
}

impl Contexts {
    /// Where they are kept: `$MERIDIAN_CONFIG`, or among the user's other configuration; empty where there is no home.
    fn path() -> PathBuf {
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

    /// Reads them; none where there is no file.
    ///
    /// # Errors
    /// [`Failure::Invalid`] with line and column of what is wrong, [`Failure::Usage`] when the file cannot be read.
    pub fn read() -> Result<Self, CliError> {
        Self::read_at(Self::path())
    }

    fn read_at(path: PathBuf) -> Result<Self, CliError> {
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            Err(error) => {
                let path = path.display();
                return Err(CliError::Usage(format!(
                    "cannot read {path}: {error}; MERIDIAN_CONFIG names another file"
                )));
            }
        };
        let read: Result<Self, _> =
            toml::from_str(&text).map_err(|error| refuse(&path, &text, &error));
        Ok(Self { path, ..read? })
    }

    /// One of them.
    ///
    /// # Errors
    /// [`Failure::NotFound`] with those there are.
    pub fn get(&self, name: &str) -> Result<&Saved, CliError> {
        self.contexts.get(name).ok_or_else(|| {
            let names: Vec<_> = self.contexts.keys().map(String::as_str).collect();
            let there = match names.is_empty() {
                true => "there are none yet; make one with `meridian context add`".to_owned(),
                false => format!("there are {}", names.join(", ")),
            };
            let file = self.path.display();
            CliError::NotFound(format!("no context '{name}' in {file}: {there}"))
        })
    }

    /// Puts the file in the place of the one there was, for its owner alone: it may hold tokens.
    ///
    /// # Errors
    /// [`Failure::Failed`]; the file is then as it was.
    pub fn write(&self) -> Result<(), CliError> {
        let failed = |why: String| {
            let file = self.path.display();
            CliError::Failed(format!("cannot write {file}: {why}; nothing was changed"))
        };
        let text = toml::to_string_pretty(self).map_err(|error| failed(error.to_string()))?;
        let write = || {
            // Where the file is a link, what it leads to is replaced.
            let path = self.path.canonicalize();
            let path = path.or_else(|_| std::path::absolute(&self.path))?;
            let folder = path.parent().unwrap_or(Path::new("/"));
            std::fs::create_dir_all(folder)?;
            // Made for its owner alone.
            let mut file = tempfile::NamedTempFile::new_in(folder)?;
            file.write_all(text.as_bytes())?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            Ok::<_, std::io::Error>(())
        };
        write().map_err(|error| failed(error.to_string()))
    }

    /// The context that holds, if any: the one asked for, or the one in use. An empty name asks for none.
    ///
    /// The one in use goes by the nodes it names. When others are named, its certificates and tokens are not shown to
    /// them, unless the option asks for it by name.
    ///
    /// # Errors
    /// [`Failure::NotFound`].
    fn in_force(&self, global: &GlobalArgs) -> Result<Option<(String, &Saved)>, CliError> {
        let name = global.context.clone().or_else(|| self.current.clone());
        let Some(name) = name.filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        let saved = self.get(&name)?;
        let own: Vec<_> = saved.endpoints.iter().map(|url| host(url)).collect();
        let asked = global.origins.of("context") == Origin::CommandLine;
        let holds = asked
            || global.origins.of("endpoints") == Origin::Default
            || global.endpoints.iter().all(|url| own.contains(&host(url)));
        Ok(holds.then_some((name, saved)))
    }
}

/// An endpoint without its scheme.
fn host(url: &str) -> &str {
    let url = url.trim().trim_end_matches('/');
    url.split_once("://").map_or(url, |(_, host)| host)
}

fn refuse(path: &Path, text: &str, error: &toml::de::Error) -> CliError {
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
            // Without the line itself, which may hold a token.
            description: error.message().to_owned(),
        }],
    }
}

/// Completes what options and the environment say by what the context in force does.
///
/// # Errors
/// When the file of contexts or a token's cannot be used, or two ways are given to tell who one is.
pub fn settle(global: &mut GlobalArgs) -> Result<(), CliError> {
    let contexts = Contexts::read()?;
    let in_force = contexts.in_force(global)?;
    let saved = in_force.as_ref().map(|(_, saved)| (*saved).clone());
    global.context = in_force.map(|(name, _)| name);
    if let Some(saved) = saved {
        let folder = contexts.path.parent().unwrap_or(Path::new(""));
        complete(global, saved, folder);
    }
    identify(global)
}

fn complete(global: &mut GlobalArgs, saved: Saved, folder: &Path) {
    let at = |path: Option<PathBuf>| path.map(|path| Some(folder.join(path)));
    let (origins, trust) = (&mut global.origins, &mut global.trust);
    let endpoints = Some(saved.endpoints).filter(|urls| !urls.is_empty());
    origins.take("endpoints", &mut global.endpoints, endpoints);
    origins.take("ca", &mut trust.ca, at(saved.ca));
    let name = saved.server_name.map(Some);
    origins.take("server_name", &mut trust.server_name, name);
    origins.take("output", &mut global.output, saved.output);
    let who = ["cert", "key", "token", "token_file"];
    if who.iter().all(|id| origins.of(id) == Origin::Default) {
        origins.take("cert", &mut trust.cert, at(saved.cert));
        origins.take("key", &mut trust.key, at(saved.key));
        origins.take("token", &mut trust.token, saved.token.map(Some));
        origins.take("token_file", &mut trust.token_file, at(saved.token_file));
    }
}

/// Leaves one way to tell who one is, the one that outranks the others, and reads the token's file.
///
/// # Errors
/// [`Failure::Usage`] when two are said in the same place, or the file cannot be read.
pub fn identify(global: &mut GlobalArgs) -> Result<(), CliError> {
    let (origins, trust) = (&global.origins, &mut global.trust);
    let cert = origins.of("cert").max(origins.of("key"));
    let (token, file) = (origins.of("token"), origins.of("token_file"));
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
    let ways = [
        trust.cert.is_some() || trust.key.is_some(),
        trust.token.is_some(),
        trust.token_file.is_some(),
    ];
    if ways.iter().filter(|way| **way).count() > 1 {
        return Err(CliError::Usage(
            "--cert, --token and --token-file each tell who you are; give one of them".to_owned(),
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
    use crate::args::Cli;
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

    /// What holds when these options are given; the tests' environment says nothing.
    fn settled(options: &[&str]) -> GlobalArgs {
        let words = [&["meridian", "queues"], options].concat();
        let matches = Cli::command().try_get_matches_from(words).unwrap();
        let mut global = Cli::from_arg_matches(&matches).unwrap().global;
        global.origins = Origins::new(&matches);
        let contexts: Contexts = toml::from_str(FILE).unwrap();
        let in_force = contexts.in_force(&global).unwrap();
        let in_force = in_force.map(|(name, saved)| (name, saved.clone()));
        if let Some((name, saved)) = in_force {
            global.context = Some(name);
            complete(&mut global, saved, Path::new("/home/ana"));
        }
        identify(&mut global).unwrap();
        global
    }

    #[test]
    fn a_context_says_what_nothing_nearer_does() {
        let usual = settled(&[]);
        assert_eq!(usual.endpoints, ["https://eu:7001", "https://us:7001"]);
        assert_eq!(usual.trust.ca, Some("/home/ana/ca.pem".into()));
        assert_eq!(usual.trust.key, Some("/keys/ana.key".into()));
        assert_eq!(usual.output, OutputMode::Json);
        assert_eq!(usual.origins.of("ca"), Origin::Context);
        let nearer = settled(&["-o", "yaml", "--ca", "other.pem"]);
        assert_eq!(nearer.output, OutputMode::Yaml);
        assert_eq!(nearer.trust.ca, Some("other.pem".into()));
        assert_eq!(nearer.trust.cert, Some("/home/ana/ana.pem".into()));
        let lab = settled(&["--context", "lab"]);
        assert_eq!(lab.endpoints, ["http://127.0.0.1:7001"]);
        assert!(lab.trust.token.is_some() && lab.trust.cert.is_none());
        assert!(settled(&["--context", ""]).trust.ca.is_none());
    }

    #[test]
    fn one_of_its_nodes_is_asked_as_the_context_says_and_no_other_learns_who_asks() {
        let one = settled(&["--endpoint", "us:7001"]);
        assert_eq!(one.endpoints, ["us:7001"]);
        assert!(one.trust.cert.is_some());
        let other = settled(&["--endpoint", "http://127.0.0.1:7001"]);
        assert!(other.context.is_none() && other.trust.cert.is_none());
        assert_eq!(other.output, OutputMode::Table);
        let named = settled(&["--endpoint", "https://new:7001", "--context", "prod"]);
        assert!(named.trust.cert.is_some());
    }

    #[test]
    fn who_one_is_is_told_in_one_way() {
        let token = settled(&["--token", "mkey.site.x"]);
        assert!(token.trust.token.is_some() && token.trust.cert.is_none());
        let mut both = settled(&["--token", "mkey.site.x"]);
        both.trust.token_file = Some("t".into());
        both.origins.0.insert("token_file", Origin::CommandLine);
        let told = identify(&mut both).unwrap_err().to_string();
        assert!(told.contains("give one of them"), "{told}");
    }

    #[test]
    fn what_is_wrong_with_the_file_is_told_by_line_and_without_secrets() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        std::fs::write(&path, "[contexts.a]\ntokn = \"mkey.a.secret\"\n").unwrap();
        let Err(CliError::Invalid { violations, .. }) = Contexts::read_at(path.clone()) else {
            panic!("it was read");
        };
        let told = violations[0].to_string();
        assert!(told.contains("config.toml:2:1:"), "{told}");
        assert!(
            told.contains("tokn") && told.contains("token_file"),
            "{told}"
        );
        assert!(!told.contains("secret"), "{told}");
    }

    #[test]
    fn the_file_is_written_for_its_owner_and_read_back() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/config.toml");
        let mut contexts: Contexts = toml::from_str(FILE).unwrap();
        contexts.path = path.clone();
        contexts.write().unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let read = Contexts::read_at(path).unwrap();
        assert_eq!(read.current.as_deref(), Some("prod"));
        let token = read.get("lab").unwrap().token.clone().unwrap();
        assert_eq!(String::from(token), "mkey.lab.x");
        let told = read.get("lap").unwrap_err().to_string();
        assert!(told.ends_with("there are lab, prod"), "{told}");
    }
}
