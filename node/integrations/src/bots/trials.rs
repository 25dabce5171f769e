//! The bot trial service: sends a sample turn to a configured bot.

use meridian_core::ids::AgentId;
use meridian_proto::livechat::v1::bot_test_service_server::BotTestService;
use meridian_proto::livechat::v1::{TestBotRequest, TestBotResponse};
use meridian_rpc::status::{invalid, not_found};
use tonic::{Request, Response, Status};

use super::{BotCaller, CalledBot};

/// Maximum size of a sample message.
const TEXT_BYTES_MAX: usize = 1024;
/// Maximum size of a language tag.
const LANGUAGE_BYTES_MAX: usize = 35;

impl BotTestService for BotCaller {
    async fn test_bot(
        &self,
        request: Request<TestBotRequest>,
    ) -> Result<Response<TestBotResponse>, Status> {
        let request = request.into_inner();
        if !(1..=TEXT_BYTES_MAX).contains(&request.text.len()) {
            return Err(invalid("text", "must have 1 to 1024 bytes"));
        }
        if request.language.len() > LANGUAGE_BYTES_MAX {
            return Err(invalid("language", "is too long; give a tag such as pt-BR"));
        }

        self.driver.wait_linearizable().await?;
        let id = AgentId::from(request.agent_id.as_str());
        let bot = CalledBot::find(&self.driver.state(), &id);
        let bot = bot.ok_or_else(|| not_found("agent_id", "bot", id.as_str()))?;

        let trial = self.send_trial(&bot, &request.text, &request.language);
        Ok(Response::new(trial.await))
    }
}
