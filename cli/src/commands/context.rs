//! `meridian context`: clusters that somebody works with.

use std::path::PathBuf;

use clap::{Args, CommandFactory as _, Subcommand};
use serde::Serialize;

use super::confirm::confirm;
use crate::args::{Cli, GlobalArgs};
use crate::error::CliError;
use crate::completers;
use crate::output::{DisplayClock, TableCell, Output, Tabular, Tone};
use crate::settings::{Contexts, Origin, SETTINGS, Saved, identify, settle};

const AFTER_HELP: &str = "\
  meridian context add prod --endpoint https://eu:7001,https://us:7001 --ca ca.pem --cert ana.pem --key ana.key
  meridian context use prod
  meridian cluster status                  # of prod
  meridian --context lab cluster status    # once of another
Certificates and tokens of the context in use are shown to its own nodes alone: with other endpoints, name the context too.";

/// Clusters you work with: where each is, and as whom you ask.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub enum ContextCommand {
    /// List contexts by name
    List,
    /// Show the settings that hold now, and where each comes from
    Show,
    /// Keep what the options and the environment say as a context
    Add(Add),
    /// Use a context from now on; - is the one that was in use before
    Use {
        /// Its name
        #[arg(add = completers::context_names())]
        name: String,
    },
    /// Forget a context
    Remove {
        /// Its name
        #[arg(add = completers::context_names())]
        name: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// A context to keep.
#[derive(Debug, Args)]
pub struct Add {
    /// Its name: letters, digits, '-', '_' and '.'
    #[arg(value_parser = plain)]
    name: String,
    /// Use it from now on
    #[arg(long = "use")]
    in_use: bool,
    /// Take the place of one of that name
    #[arg(long)]
    replace: bool,
}

fn plain(name: &str) -> Result<String, String> {
    let fits = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    match name.starts_with(char::is_alphanumeric) && name.chars().all(fits) {
        true => Ok(name.to_owned()),
        false => {
            Err("begin with a letter or digit, and go on with these, '-', '_' or '.'".to_owned())
        }
    }
}

/// A context as it is told.
#[derive(Serialize)]
struct Shown {
    name: String,
    current: bool,
    endpoints: Vec<String>,
    /// How one tells who one is.
    shows: &'static str,
}

impl Shown {
    fn new(name: &str, saved: &Saved, current: bool) -> Self {
        let shows = if saved.cert.is_some() {
            "a certificate"
        } else if saved.token.is_some() || saved.token_file.is_some() {
            "a token"
        } else {
            "nothing"
        };
        Self {
            name: name.to_owned(),
            current,
            endpoints: saved.endpoints.clone(),
            shows,
        }
    }
}

impl Tabular for Shown {
    const HEADER: &'static [&'static str] = &["context", "in use", "endpoints", "shows"];

    fn id(&self) -> String {
        self.name.clone()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(&self.name),
            match self.current {
                true => TableCell("yes".to_owned(), Tone::Good),
                false => TableCell::from("-"),
            },
            TableCell::from(self.endpoints.join(", ")),
            TableCell::from(self.shows),
        ]
    }
}

/// A setting that holds.
#[derive(Serialize)]
pub(super) struct Setting {
    pub(super) setting: &'static str,
    pub(super) value: Option<String>,
    /// Where it comes from.
    from: Option<String>,
}

impl Tabular for Setting {
    const HEADER: &'static [&'static str] = &["setting", "value", "from"];

    fn id(&self) -> String {
        self.setting.to_owned()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(self.setting),
            TableCell::from(self.value.as_deref().unwrap_or("-")),
            TableCell::from(self.from.as_deref().unwrap_or("-")),
        ]
    }
}

/// Runs it.
///
/// # Errors
/// When the file of contexts cannot be used, or there is no such context.
pub fn run(output: &Output, global: GlobalArgs, command: ContextCommand) -> Result<(), CliError> {
    let mut contexts = Contexts::read()?;
    match command {
        ContextCommand::List => {
            let current = |name: &String| contexts.current.as_ref() == Some(name);
            let all = contexts.contexts.iter();
            let shown = all.map(|(name, saved)| Shown::new(name, saved, current(name)));
            output.print_list(&shown.collect::<Vec<_>>())
        }
        ContextCommand::Show => show(output, global, &contexts),
        ContextCommand::Add(add) => keep(output, &global, contexts, add),
        ContextCommand::Use { name } => {
            let name = match name.as_str() {
                "-" => contexts.former.clone().ok_or_else(|| {
                    CliError::Usage("no other context was in use; name one".to_owned())
                })?,
                _ => name,
            };
            contexts.get(&name)?;
            take_up(&mut contexts, &name);
            contexts.write()?;
            in_use(output, &global, &name);
            Ok(())
        }
        ContextCommand::Remove { name, yes } => {
            contexts.get(&name)?;
            confirm(&format!("Forget context '{name}'?"), yes)?;
            contexts.contexts.remove(&name);
            for place in [&mut contexts.current, &mut contexts.former] {
                place.take_if(|there| *there == name);
            }
            contexts.write()
        }
    }
}

/// Has a context be the one in use.
fn take_up(contexts: &mut Contexts, name: &str) {
    if contexts.current.as_deref() != Some(name) {
        contexts.former = contexts.current.replace(name.to_owned());
    }
}

/// Tells so, and what outranks it.
fn in_use(output: &Output, global: &GlobalArgs, name: &str) {
    output.print_note(&format!("{name} is in use"));
    for (id, variable) in [
        ("context", "MERIDIAN_CONTEXT"),
        ("endpoints", "MERIDIAN_ENDPOINTS"),
    ] {
        if global.origins.of(id) == Origin::Environment {
            output.print_note(&format!("{variable} is set, and outranks it"));
        }
    }
}

fn keep(output: &Output, global: &GlobalArgs, mut contexts: Contexts, add: Add) -> Result<(), CliError> {
    let name = add.name;
    if contexts.contexts.contains_key(&name) && !add.replace {
        return Err(CliError::Usage(format!(
            "context '{name}' is there already; give --replace, or another name"
        )));
    }
    if global.origins.of("endpoints") == Origin::Default {
        return Err(CliError::Usage(
            "--endpoint: a context has to say which nodes to ask; give https://HOST:PORT, several with commas"
                .to_owned(),
        ));
    }
    // What could not be used is told now and not at the first call.
    let mut checked = global.clone();
    identify(&mut checked)?;
    checked.build_client()?;
    let absolute = |path: &Option<PathBuf>| {
        let path = path.as_deref().map(std::path::absolute);
        path.transpose()
    };
    let trust = &checked.trust;
    let token_file = absolute(&trust.token_file)?;
    let output_given = global.origins.of("output") != Origin::Default;
    let saved = Saved {
        endpoints: checked.endpoints.clone(),
        ca: absolute(&trust.ca)?,
        cert: absolute(&trust.cert)?,
        key: absolute(&trust.key)?,
        server_name: trust.server_name.clone(),
        // What a file holds stays there.
        token: trust.token.clone().filter(|_| token_file.is_none()),
        token_file,
        output: output_given.then_some(global.output),
    };
    contexts.contexts.insert(name.clone(), saved);
    if add.in_use {
        take_up(&mut contexts, &name);
    }
    contexts.write()?;
    match add.in_use {
        true => in_use(output, global, &name),
        false => output.print_note(&format!("use it: meridian context use {name}")),
    }
    Ok(())
}

/// What holds, and why.
fn show(output: &Output, mut global: GlobalArgs, contexts: &Contexts) -> Result<(), CliError> {
    let asked = global.context.clone().or_else(|| contexts.current.clone());
    settle(&mut global)?;
    let asked = asked.filter(|name| !name.is_empty() && global.context.is_none());
    output.print_list(&settings(&global))?;
    if let Some(name) = asked {
        output.print_note(&format!(
            "context {name} is left aside, since other nodes are named than its own; --context {name} has them asked as it says"
        ));
    }
    Ok(())
}

/// Every setting of a context, as it holds.
pub(super) fn settings(global: &GlobalArgs) -> Vec<Setting> {
    let setting = |id: &&'static str| {
        let value = value(global, id);
        Setting {
            setting: id,
            from: value.as_ref().map(|_| from(global, id)),
            value,
        }
    };
    SETTINGS.iter().map(setting).collect()
}

fn value(global: &GlobalArgs, id: &str) -> Option<String> {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let trust = &global.trust;
    match id {
        "context" => global.context.clone(),
        "endpoints" => Some(global.endpoints.join(", ")),
        "ca" => path(&trust.ca),
        "cert" => path(&trust.cert),
        "key" => path(&trust.key),
        "server_name" => trust.server_name.clone(),
        "token" if trust.token_file.is_none() => {
            trust.token.as_ref().map(|_| "(not shown)".to_owned())
        }
        "token" => None,
        "token_file" => path(&trust.token_file),
        _ => clap::ValueEnum::to_possible_value(&global.output).map(|v| v.get_name().to_owned()),
    }
}

fn from(global: &GlobalArgs, id: &str) -> String {
    let command = Cli::command();
    let option = command.get_arguments().find(|arg| arg.get_id() == id);
    let long = option.and_then(|arg| arg.get_long()).unwrap_or(id);
    let variable = option.and_then(|arg| arg.get_env());
    match (global.origins.of(id), &global.context) {
        (Origin::CommandLine, _) => format!("--{long}"),
        (Origin::Environment, _) => variable.unwrap_or_default().to_string_lossy().into_owned(),
        (Origin::Default, Some(_)) if id == "context" => "`meridian context use`".to_owned(),
        (Origin::Context, Some(context)) => format!("context {context}"),
        (Origin::Default | Origin::Context, _) => "default".to_owned(),
    }
}
