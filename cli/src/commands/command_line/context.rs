//! `meridian context`: manages saved endpoints and credentials.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Serialize;

use crate::commands::confirm::confirm;
use crate::error::CliError;
use crate::output::{DisplayClock, Output, TableCell, Tabular, Tone};
use crate::settings::{
    ContextSettings, ContextsFile, GlobalArgs, SETTINGS, SettingSource, context_names,
    resolve_credential, resolve_settings,
};

const AFTER_HELP: &str = "\
A context's credentials are sent only to its own endpoints, unless you pass --context.";

/// Subcommands of `meridian context`.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub enum ContextCommand {
    /// List contexts by name
    List,
    /// Show the effective settings and their sources
    Show,
    /// Save the settings from options and the environment as a context
    Add(AddContextArgs),
    /// Switch the current context
    Use {
        /// Context name, or - for the previous context
        #[arg(add = context_names())]
        name: String,
    },
    /// Delete a context
    Delete {
        /// Context name
        #[arg(add = context_names())]
        name: String,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
}

/// Arguments of `meridian context add`.
#[derive(Debug, Args)]
pub struct AddContextArgs {
    /// Context name: letters, digits, '-', '_' and '.'
    #[arg(value_parser = parse_context_name)]
    name: String,
    /// Make it the current context
    #[arg(long = "use")]
    in_use: bool,
    /// Overwrite an existing context with this name
    #[arg(long)]
    replace: bool,
}

fn parse_context_name(name: &str) -> Result<String, String> {
    let fits = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    match name.starts_with(char::is_alphanumeric) && name.chars().all(fits) {
        true => Ok(name.to_owned()),
        false => Err(
            "start with a letter or digit, and use only letters, digits, '-', '_' and '.'"
                .to_owned(),
        ),
    }
}

/// One context in the output.
#[derive(Serialize)]
struct ContextRow {
    name: String,
    current: bool,
    endpoints: Vec<String>,
    /// The kind of credential.
    credential: &'static str,
}

impl ContextRow {
    fn new(name: &str, saved: &ContextSettings, current: bool) -> Self {
        let credential = if saved.cert.is_some() {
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
            credential,
        }
    }
}

impl Tabular for ContextRow {
    const HEADER: &'static [&'static str] = &["context", "in use", "endpoints", "credential"];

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
            TableCell::from(self.credential),
        ]
    }
}

/// An effective setting.
#[derive(Serialize)]
pub(crate) struct SettingRow {
    pub(crate) setting: &'static str,
    pub(crate) value: Option<String>,
    /// The source of the value.
    from: Option<String>,
}

impl Tabular for SettingRow {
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

/// Runs the command.
///
/// # Errors
/// Fails if the contexts file is invalid or the context does not exist.
pub fn run(output: &Output, global: GlobalArgs, command: ContextCommand) -> Result<(), CliError> {
    let mut contexts = ContextsFile::load()?;
    match command {
        ContextCommand::List => {
            let current = |name: &String| contexts.current.as_ref() == Some(name);
            let all = contexts.contexts.iter();
            let shown = all.map(|(name, saved)| ContextRow::new(name, saved, current(name)));
            output.print_list(&shown.collect::<Vec<_>>())
        }
        ContextCommand::Show => show_settings(output, global, &contexts),
        ContextCommand::Add(add) => add_context(output, &global, contexts, add),
        ContextCommand::Use { name } => {
            let name = match name.as_str() {
                "-" => contexts.former.clone().ok_or_else(|| {
                    CliError::Usage("there is no previous context; give a name".to_owned())
                })?,
                _ => name,
            };
            contexts.get(&name)?;
            switch_context(&mut contexts, &name);
            contexts.save()?;
            report_switch(output, &global, &name);
            Ok(())
        }
        ContextCommand::Delete { name, yes } => {
            contexts.get(&name)?;
            confirm(&format!("Delete context '{name}'?"), yes)?;
            contexts.contexts.remove(&name);
            for place in [&mut contexts.current, &mut contexts.former] {
                place.take_if(|there| *there == name);
            }
            contexts.save()
        }
    }
}

/// Makes a context current and records the previous one.
pub(crate) fn switch_context(contexts: &mut ContextsFile, name: &str) {
    if contexts.current.as_deref() != Some(name) {
        contexts.former = contexts.current.replace(name.to_owned());
    }
}

/// Reports the new current context and any environment variables that override it.
pub(crate) fn report_switch(output: &Output, global: &GlobalArgs, name: &str) {
    output.print_note(&format!("switched to context {name}"));
    for (id, variable) in [
        ("context", "MERIDIAN_CONTEXT"),
        ("endpoints", "MERIDIAN_ENDPOINTS"),
    ] {
        if global.origins.source_of(id) == SettingSource::Environment {
            output.print_note(&format!("{variable} is set and overrides the context"));
        }
    }
}

fn add_context(
    output: &Output,
    global: &GlobalArgs,
    mut contexts: ContextsFile,
    add: AddContextArgs,
) -> Result<(), CliError> {
    let name = add.name;
    if contexts.contexts.contains_key(&name) && !add.replace {
        return Err(CliError::Usage(format!(
            "context '{name}' already exists; give --replace, or another name"
        )));
    }
    if global.origins.source_of("endpoints") == SettingSource::Default {
        return Err(CliError::Usage(
            "--endpoint: a context needs an endpoint; give one or more https://HOST:PORT, \
             separated by commas"
                .to_owned(),
        ));
    }
    // Validate now instead of at the first request.
    let mut checked = global.clone();
    resolve_credential(&mut checked)?;
    checked.build_client()?;
    let absolute = |path: &Option<PathBuf>| {
        let path = path.as_deref().map(std::path::absolute);
        path.transpose()
    };
    let trust = &checked.trust;
    let token_file = absolute(&trust.token_file)?;
    let output_given = global.origins.source_of("output") != SettingSource::Default;
    let saved = ContextSettings {
        endpoints: checked.endpoints.clone(),
        ca: absolute(&trust.ca)?,
        cert: absolute(&trust.cert)?,
        key: absolute(&trust.key)?,
        server_name: trust.server_name.clone(),
        // Do not copy a token out of its file.
        token: trust.token.clone().filter(|_| token_file.is_none()),
        token_file,
        output: output_given.then_some(global.output),
    };
    contexts.contexts.insert(name.clone(), saved);
    if add.in_use {
        switch_context(&mut contexts, &name);
    }
    contexts.save()?;
    match add.in_use {
        true => report_switch(output, global, &name),
        false => output.print_note(&format!("use it: meridian context use {name}")),
    }
    Ok(())
}

/// Prints the effective settings and their sources.
fn show_settings(
    output: &Output,
    mut global: GlobalArgs,
    contexts: &ContextsFile,
) -> Result<(), CliError> {
    let requested = global.context.clone().or_else(|| contexts.current.clone());
    resolve_settings(&mut global)?;
    let ignored = requested.filter(|name| !name.is_empty() && global.context.is_none());
    output.print_list(&effective_settings(&global))?;
    if let Some(name) = ignored {
        output.print_note(&format!(
            "context {name} is ignored because other endpoints are given; pass --context {name} \
             to apply it"
        ));
    }
    Ok(())
}

/// Returns the effective value and the source of each setting.
pub(crate) fn effective_settings(global: &GlobalArgs) -> Vec<SettingRow> {
    let setting = |id: &&'static str| {
        let value = setting_value(global, id);
        SettingRow {
            setting: id,
            from: value.as_ref().map(|_| describe_source(global, id)),
            value,
        }
    };
    SETTINGS.iter().map(setting).collect()
}

fn setting_value(global: &GlobalArgs, id: &str) -> Option<String> {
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

fn describe_source(global: &GlobalArgs, id: &str) -> String {
    let command = GlobalArgs::to_command();
    let option = command.get_arguments().find(|arg| arg.get_id() == id);
    let long = option.and_then(|arg| arg.get_long()).unwrap_or(id);
    let variable = option.and_then(|arg| arg.get_env());
    match (global.origins.source_of(id), &global.context) {
        (SettingSource::CommandLine, _) => format!("--{long}"),
        (SettingSource::Environment, _) => {
            variable.unwrap_or_default().to_string_lossy().into_owned()
        }
        (SettingSource::Default, Some(_)) if id == "context" => "`meridian context use`".to_owned(),
        (SettingSource::Context, Some(context)) => format!("context {context}"),
        (SettingSource::Default | SettingSource::Context, _) => "default".to_owned(),
    }
}
