//! The world file: what an organisation is made of, as `meridian apply` reads and `config show` writes it.

pub mod calendar;
#[cfg(test)]
mod fields;
mod hours;
mod left_out;
mod objects;
mod reader;
mod references;
mod show;
#[cfg(test)]
mod tests;
mod tree;

use meridian_proto::livechat::v1::Configuration;

use crate::error::{CliError, Violation};
use crate::output::pluralize;
use reader::{Problem, Reader};
use references::References;
pub use references::{Dangling, Kind};
pub use show::World;

/// A file that was read and checked as far as it can be on its own.
#[derive(Debug)]
pub struct File {
    /// What to send.
    pub configuration: Configuration,
    /// Ids it uses but does not define; the cluster may have them.
    pub dangling: Vec<Dangling>,
    name: String,
    tree: tree::Node,
}

impl File {
    /// Reads and checks; `name` is what complaints call the file.
    ///
    /// # Errors
    /// [`Failure::Invalid`] with everything that is wrong.
    pub fn read(name: &str, text: &str) -> Result<Self, CliError> {
        Self::of(name, parse(name, text)?, None)
    }

    /// Reads a file of changes: objects in force keep every field that the file leaves out.
    ///
    /// # Errors
    /// As [`File::read`].
    pub fn read_changes(name: &str, text: &str, in_force: &Configuration) -> Result<Self, CliError> {
        let mut tree = parse(name, text)?;
        left_out::complete(&mut tree, in_force)?;
        Self::of(name, tree, Some(in_force))
    }

    /// Checks the file; `known` is the cluster's configuration, if ids may refer to it.
    fn of(name: &str, tree: tree::Node, known: Option<&Configuration>) -> Result<Self, CliError> {
        let mut reader = Reader::default();
        let mut references = References::default();
        let configuration = objects::configuration(&mut reader, &mut references, &tree);
        references.refuse_cycles(&mut reader);
        let dangling = references.dangling();
        if reader.problems.is_empty() {
            return Ok(Self {
                configuration,
                dangling,
                name: name.to_owned(),
                tree,
            });
        }
        let mut problems = reader.problems;
        problems.extend(unresolved(&dangling, known));
        Err(refuse(name, problems))
    }

    /// Refuses ids that neither the file nor the cluster has; `known` says what the cluster has, `None` that
    /// it does not count.
    ///
    /// # Errors
    /// [`Failure::Invalid`] with all of them.
    pub fn refuse_dangling(&self, known: Option<&Configuration>) -> Result<(), CliError> {
        let problems = unresolved(&self.dangling, known);
        if problems.is_empty() {
            Ok(())
        } else {
            Err(refuse(&self.name, problems))
        }
    }

    /// Names the line of every field a node complained about.
    pub fn place(&self, failure: CliError) -> CliError {
        let CliError::Server(mut error) = failure else {
            return failure;
        };
        for violation in &mut error.violations {
            let path = violation.field.trim_start_matches("configuration.");
            let path = path.trim_start_matches("put.").to_owned();
            if let Some(node) = tree::locate(&self.tree, &path) {
                violation.file = Some(self.name.clone());
                violation.line = Some(node.at.line);
                violation.column = Some(node.at.column);
                violation.field = path;
            }
        }
        CliError::Server(error)
    }
}

fn parse(name: &str, text: &str) -> Result<tree::Node, CliError> {
    tree::parse(text).map_err(|error| {
        let problem = Problem {
            at: error.at,
            field: String::new(),
            description: error.message,
        };
        refuse(name, vec![problem])
    })
}

/// Reports the ids that neither the file nor the `known` configuration defines.
fn unresolved(dangling: &[Dangling], known: Option<&Configuration>) -> Vec<Problem> {
    let places = match known {
        Some(_) => "this file or the cluster",
        None => "this file",
    };
    let missing = dangling
        .iter()
        .filter(|d| !known.is_some_and(|c| defines(c, d)));
    missing.map(|d| d.problem(places)).collect()
}

fn defines(configuration: &Configuration, dangling: &Dangling) -> bool {
    let id = &dangling.id;
    match dangling.kind {
        Kind::Region => configuration.regions.iter().any(|o| o.id == *id),
        Kind::Schedule => configuration.schedules.iter().any(|o| o.id == *id),
        Kind::Queue => configuration.queues.iter().any(|o| o.id == *id),
        Kind::Agent => configuration.agents.iter().any(|o| o.id == *id),
    }
}

fn refuse(name: &str, mut problems: Vec<Problem>) -> CliError {
    problems.sort_by_key(|p| p.at.map(|at| (at.line, at.column)));
    let violations: Vec<_> = problems
        .into_iter()
        .map(|p| Violation {
            file: Some(name.to_owned()),
            line: p.at.map(|at| at.line),
            column: p.at.map(|at| at.column),
            field: p.field,
            description: p.description,
        })
        .collect();
    let problems = pluralize(violations.len(), "problem");
    CliError::Invalid {
        summary: format!("{name} has {problems}; nothing was sent"),
        violations,
    }
}
