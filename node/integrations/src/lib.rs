//! The features that need more than the replicated state, one folder each.
//!
//! A folder holds its feature's handlers, jobs and limits. Its `install` adds them to the node.
#![recursion_limit = "256"]

pub mod attachments;
pub mod bots;
pub mod channels;
pub mod email;
pub mod files;
pub mod hooks;
pub mod invitations;
pub mod language;
mod leader_jobs;
mod outbox;
pub mod reporting;
pub mod secrets;
mod spending;
pub mod transcript;
pub mod translation;

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_admission::registry::Registry;
use meridian_blob_store::BackupStoreError;
use meridian_engine::context::NodeContext;

use self::attachments::AttachmentStore;
use self::bots::BotCaller;
use self::channels::ChannelGateway;
use self::email::service::EmailHandler;
use self::email::smtp::{SmtpRelay, SmtpSettingsError};
use self::hooks::HookCaller;
use self::invitations::Inviter;
use self::reporting::Reporting;
use self::translation::TranslationCaller;

/// The parts of the features that other services use.
#[derive(Clone)]
pub struct Features {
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
    /// Invites visitors to chat.
    pub inviter: Arc<Inviter>,
    /// Talks to the mail server; `None` without `--smtp`.
    pub relay: Option<Arc<SmtpRelay>>,
    /// Answers searches and reports.
    pub reporting: Arc<Reporting>,
    /// Calls translators.
    pub translations: Arc<TranslationCaller>,
}

/// An invalid setting of a feature.
#[derive(Debug, thiserror::Error)]
pub enum FeatureError {
    /// The attachment store's location is invalid.
    #[error("--attachments: {0}")]
    Attachments(BackupStoreError),
    /// The email settings are invalid.
    #[error(transparent)]
    Email(#[from] SmtpSettingsError),
}

/// Adds the services, routes and tasks of all features to a node.
///
/// # Errors
/// [`FeatureError`].
pub fn install<'a>(
    context: &'a NodeContext,
    registry: &'a mut Registry,
) -> BoxFuture<'a, Result<Features, FeatureError>> {
    let installed = async move {
        let relay = SmtpRelay::open(&context.settings, &*context.env.network).await?;
        let relay = relay.map(Arc::new);
        let attachments = attachments::install(context, registry);
        let attachments = attachments.map_err(FeatureError::Attachments)?;

        let email = email::install(context, attachments.clone(), relay.clone(), registry);
        files::install(context, attachments.clone(), email.clone(), registry);
        let reporting = reporting::install(context, registry);

        Ok(Features {
            bots: bots::install(context, registry),
            channels: channels::install(context, attachments.clone(), registry),
            hooks: hooks::install(context, registry),
            inviter: invitations::install(context, reporting.clone(), registry),
            translations: translation::install(context, registry),
            attachments,
            email,
            relay,
            reporting,
        })
    };
    installed.boxed()
}
