//! Connects chats to outside systems: email, messengers, bots, hooks, translators and file stores.
//!
//! Each folder holds one integration's handlers, jobs and limits. Its `install` adds them to the
//! node. The clients of the outside protocols are in `meridian-connectors`.
#![recursion_limit = "256"]

pub mod attachment_store;
pub mod bots;
pub mod channels;
pub mod email;
pub mod file_api;
pub mod hooks;
pub mod language;
mod leader_jobs;
pub mod matching;
mod outbox;
mod request_body;
pub mod secrets;
mod spending;
pub mod store_claim;
pub mod topics;
pub mod transcript;
pub mod translation;
mod undelivered;

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_admission::registry::Registry;
use meridian_blob_store::BackupStoreError;
use meridian_engine::context::NodeContext;

use self::attachment_store::AttachmentStore;
use self::bots::BotCaller;
use self::channels::ChannelGateway;
use self::email::service::EmailHandler;
use self::email::smtp::{SmtpRelay, SmtpSettingsError};
use self::hooks::HookCaller;
use self::matching::QuestionMatcher;
use self::topics::TopicGuesser;
use self::translation::TranslationCaller;

/// The parts of the integrations that other services use.
#[derive(Clone)]
pub struct Integrations {
    /// Stores files; `None` without `--attachments`.
    pub attachments: Option<Arc<AttachmentStore>>,
    /// Calls bots.
    pub bots: Arc<BotCaller>,
    /// Talks to messengers.
    pub channels: Arc<ChannelGateway>,
    /// Verifies addresses, and limits the email that visitors cause.
    pub email: Arc<EmailHandler>,
    /// Calls hooks and lookups.
    pub hooks: Arc<HookCaller>,
    /// Finds the topics and the saved replies that fit questions.
    pub matcher: Arc<QuestionMatcher>,
    /// Talks to the mail server; `None` without `--smtp`.
    pub relay: Option<Arc<SmtpRelay>>,
    /// Guesses the topics of visitors' messages.
    pub topics: Arc<TopicGuesser>,
    /// Calls translators.
    pub translations: Arc<TranslationCaller>,
}

/// An invalid setting of an integration.
#[derive(Debug, thiserror::Error)]
pub enum IntegrationError {
    /// The attachment store's location is invalid.
    #[error("--attachments: {0}")]
    Attachments(BackupStoreError),
    /// The email settings are invalid.
    #[error(transparent)]
    Email(#[from] SmtpSettingsError),
}

/// Adds the services, routes and tasks of all integrations to a node.
///
/// # Errors
/// [`IntegrationError`].
pub fn install<'a>(
    context: &'a NodeContext,
    registry: &'a mut Registry,
) -> BoxFuture<'a, Result<Integrations, IntegrationError>> {
    let installed = async move {
        let relay = SmtpRelay::open(&context.settings, &*context.env.network).await?;
        let relay = relay.map(Arc::new);
        let attachments = attachment_store::install(context, registry);
        let attachments = attachments.map_err(IntegrationError::Attachments)?;

        let matcher = matching::install(context, registry);

        let topics = topics::install(context, matcher.clone(), registry);
        let email = email::install(
            context,
            attachments.clone(),
            relay.clone(),
            topics.clone(),
            registry,
        );
        file_api::install(context, attachments.clone(), email.clone(), registry);

        Ok(Integrations {
            bots: bots::install(context, matcher.clone(), registry),
            channels: channels::install(context, attachments.clone(), topics.clone(), registry),
            hooks: hooks::install(context, registry),
            translations: translation::install(context, registry),
            attachments,
            email,
            matcher,
            relay,
            topics,
        })
    };
    installed.boxed()
}
