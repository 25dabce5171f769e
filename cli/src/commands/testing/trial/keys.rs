//! The API keys in the addresses of `meridian try`: one for each role, named `try-ROLE`.

use meridian_proto::livechat::v1 as api;
use tonic::Code;

use super::directory::TrialDirectory;
use crate::commands::Context;
use crate::commands::security::keys::{create_key, delete_key, fetch_keys};
use crate::error::CliError;

/// Lists the node's keys.
///
/// # Errors
/// Fails if the call fails. Names the cure if the node rejects the saved operator key.
pub async fn list_keys(
    context: &Context,
    directory: &TrialDirectory,
) -> Result<Vec<api::ApiKey>, CliError> {
    match fetch_keys(context).await {
        Err(CliError::Server(error)) if error.code == Code::Unauthenticated => {
            Err(CliError::Failed(format!(
                "the node rejects the saved operator key; to get a new one, remove \"operator\" \
                 from {} and start again",
                directory.state_path().display()
            )))
        }
        listed => listed,
    }
}

/// Returns the agent whom the desk's key signs in, if that key exists.
pub fn find_agent(known: &[api::ApiKey]) -> Option<&str> {
    find_key(known, "agent").map(|key| key.subject.as_str())
}

fn find_key<'a>(known: &'a [api::ApiKey], role: &str) -> Option<&'a api::ApiKey> {
    known
        .iter()
        .find(|key| key.api_key_id == format_key_id(role))
}

fn format_key_id(role: &str) -> String {
    format!("try-{role}")
}

/// Returns the saved key of a role. Replaces it if it was deleted or is for another person.
///
/// # Errors
/// Fails if a call fails, or the key cannot be saved.
pub async fn ensure_key(
    context: &Context,
    directory: &mut TrialDirectory,
    known: &[api::ApiKey],
    role: &str,
    subject: &str,
) -> Result<String, CliError> {
    let existing = find_key(known, role);
    if existing.is_some_and(|key| key.subject == subject)
        && let Some(token) = directory.state.keys.get(role)
    {
        return Ok(token.clone());
    }

    // Forget the old key first, so that an interrupted start never prints it for the new one.
    directory.state.keys.remove(role);
    directory.save()?;
    if existing.is_some() {
        delete_key(context, format_key_id(role), String::new()).await?;
    }

    let key = api::ApiKey {
        api_key_id: format_key_id(role),
        role: role.to_owned(),
        subject: subject.to_owned(),
        ..Default::default()
    };
    let token = create_key(context, key, String::new()).await?.token;
    directory.state.keys.insert(role.to_owned(), token.clone());
    directory.save()?;
    Ok(token)
}
