//! The delivery service: pauses the outbox and tests the mail server.

use std::sync::Arc;
use std::time::Duration;

use lettre::message::header::ContentType;
use lettre::{Address, Message};
use meridian_proto::livechat::v1::delivery_service_server::DeliveryService;
use meridian_proto::livechat::v1::*;
use meridian_routing::command::Command;
use tonic::{Request, Response, Status};

use super::{audit_actor, origin_of, principal_of, request_key};
use crate::api::diagnostics::DeliveryFacts;
use crate::base::address::parse_recipient;
use crate::base::secrets::SecretStore;
use crate::base::settings::NodeSettings;
use crate::base::status::{conflict, invalid};
use crate::engine::driver::Driver;
use crate::engine::grants::digest_secret;
use crate::engine::prepare::prepare_command;
use crate::features::bots::BotCaller;
use crate::features::channels::ChannelGateway;
use crate::features::email::smtp::{SmtpRelay, SmtpSession, to_ascii_domain};
use crate::features::hooks::HookCaller;
use crate::features::translation::TranslationCaller;

/// Maximum time of a session that an operator waits for.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Implements `DeliveryService`.
pub struct DeliveryHandler {
    driver: Arc<Driver>,
    bots: Arc<BotCaller>,
    relay: Option<Arc<SmtpRelay>>,
    secrets: SecretStore,
    hooks: Arc<HookCaller>,
    channels: Arc<ChannelGateway>,
    translations: Arc<TranslationCaller>,
}

impl DeliveryHandler {
    pub(crate) fn new(
        driver: Arc<Driver>,
        bots: Arc<BotCaller>,
        relay: Option<Arc<SmtpRelay>>,
        hooks: Arc<HookCaller>,
        channels: Arc<ChannelGateway>,
        translations: Arc<TranslationCaller>,
        settings: &NodeSettings,
    ) -> Self {
        Self {
            driver,
            bots,
            relay,
            secrets: SecretStore::new(settings.secrets.clone()),
            hooks,
            channels,
            translations,
        }
    }

    /// Returns the caller of bots, which the trial service shares.
    pub(crate) fn bot_caller(&self) -> Arc<BotCaller> {
        self.bots.clone()
    }

    /// Returns the caller of hooks, which the hook service shares.
    pub(crate) fn hook_caller(&self) -> Arc<HookCaller> {
        self.hooks.clone()
    }

    /// Returns the gateway to messengers, which the channel service shares.
    pub(crate) fn channel_gateway(&self) -> Arc<ChannelGateway> {
        self.channels.clone()
    }

    /// Collects the facts for `doctor`. It connects to each destination, but delivers nothing.
    pub(super) async fn collect_facts(&self) -> DeliveryFacts {
        let translators = self.driver.state().workspace().translators.clone();
        let mut facts = DeliveryFacts {
            unreachable_hooks: self.hooks.list_unreachable().await,
            failing_translators: self.translations.list_failing(&translators).await,
            channels: self.channels.check_channels().await,
            ..DeliveryFacts::default()
        };
        facts.unreachable_bots = self.bots.list_unreachable().await;
        if let Some(relay) = &self.relay {
            facts.smtp_failure = relay.run_session(None, TEST_TIMEOUT).await.failure;
        }

        let names = self.secrets.list_names().await.unwrap_or_else(|error| {
            facts.secret_problems.push(error.to_string());
            Vec::new()
        });
        for name in names {
            match self.secrets.read(&name).await {
                Ok(secret) => {
                    let digest = digest_secret(&self.driver.state(), &name, &secret);
                    facts.secret_digests.extend(digest.map(|d| (name, d)));
                }
                Err(error) => facts.secret_problems.push(error.to_string()),
            }
        }
        facts
    }

    fn compose_test_email(&self, relay: &SmtpRelay, to: Address) -> Result<Message, Status> {
        let from = relay.sender();
        let id = format!("<{}@{}>", self.driver.new_id(), from.email.domain());
        let node = self.driver.node_id();

        let message = Message::builder()
            .from(from.clone())
            .to(to_ascii_domain(to).into())
            .subject("Test email from Meridian")
            .message_id(Some(id))
            .header(ContentType::TEXT_PLAIN)
            .body(format!("Node {node} can send email to your visitors.\n"));
        message.map_err(|error| invalid("address", &format!("cannot be used: {error}")))
    }
}

#[tonic::async_trait]
impl DeliveryService for DeliveryHandler {
    async fn set_deliveries_paused(
        &self,
        request: Request<SetDeliveriesPausedRequest>,
    ) -> Result<Response<SetDeliveriesPausedResponse>, Status> {
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let key = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor)?;

        let waiting = self.driver.state().outbox().deliveries().len();
        let command = Command::PauseDeliveries {
            paused: request.paused,
        };
        let command = prepare_command(self.driver.replica(), command);
        let outcome = self.driver.write(key, actor, origin, command).await?;

        Ok(Response::new(SetDeliveriesPausedResponse {
            waiting: waiting as u32,
            log_index: outcome.index,
        }))
    }

    async fn send_test_email(
        &self,
        request: Request<SendTestEmailRequest>,
    ) -> Result<Response<SendTestEmailResponse>, Status> {
        let node_id = self.driver.node_id();
        let Some(to) = parse_recipient(&request.get_ref().address) else {
            let problem = "is not valid; give one address, such as ana@example.com";
            return Err(invalid("address", problem));
        };
        let Some(relay) = &self.relay else {
            return Err(conflict(format!(
                "node {node_id} sends no email; set --smtp, --email-from and --public-url"
            )));
        };

        let message = self.compose_test_email(relay, to)?;
        let session = relay.run_session(Some(&message), TEST_TIMEOUT).await;

        let steps = steps_to_api(session);
        Ok(Response::new(SendTestEmailResponse { node_id, steps }))
    }
}

fn steps_to_api(session: SmtpSession) -> Vec<TestEmailStep> {
    let passed = session
        .steps
        .into_iter()
        .map(|(step, detail)| TestEmailStep {
            name: step.to_string(),
            detail,
            ..TestEmailStep::default()
        });
    let failed = session.failure.map(|failure| TestEmailStep {
        name: failure.step.to_string(),
        failed: true,
        detail: failure.describe(),
        fix: failure.fix().to_owned(),
    });
    passed.chain(failed).collect()
}
