//! A simulated visitor, over the same API as a real one.

use std::sync::Arc;

use jiff::Timestamp;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_traffic::arrivals::Arrival;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::StreamExt as _;

use super::ClientBehavior;
use super::connection::{
    CALL_TIMEOUT, ClientCallError, NodeChannels, RETRY_DELAY, RunEnd, call_with_retry,
};
use super::recorder::{ArrivalTime, ClientOperation, ClientRecorder, OperationAck};
use crate::configure::convert_skills;

/// A simulated visitor with one chat.
pub struct SimulatedVisitor<N> {
    /// Makes the visitor's request ids unique.
    pub number: u64,
    /// The visitor's identity, topic and patience.
    pub arrival: Arrival,
    /// The scheduled arrival.
    pub arrives_at: Instant,
    /// Connections to the cluster.
    pub channels: NodeChannels,
    /// Signals the end of the run.
    pub run_end: RunEnd,
    /// Timing parameters.
    pub behavior: Arc<ClientBehavior>,
    /// Receives the visitor's observations.
    pub recorder: Arc<N>,
}

/// The reason a watch ended.
enum WatchStreamEnd {
    Closed(api::CloseReason),
    Broken,
    Stopped,
}

/// The progress of a visit.
struct VisitState {
    arrived: ArrivalTime,
    patience: Instant,
    answered: bool,
    leaving: bool,
    /// Two flags: the chat is deferred now, and it was ever deferred.
    deferred: (bool, bool),
}

/// Converts the visitor's view of a chat to the agent's message type, without a log index.
fn to_api_chat(chat: api::VisitorChat) -> api::Chat {
    api::Chat {
        chat_id: chat.chat_id,
        phase: chat.phase,
        arrived_ms: chat.arrived_ms,
        position: chat.position,
        due_ms: chat.due_ms,
        answered_ms: chat.answered_ms,
        closed: chat.closed,
        ..Default::default()
    }
}

impl<N: ClientRecorder> SimulatedVisitor<N> {
    /// Starts a chat, waits until it closes or patience runs out, and may rate it.
    pub async fn run(mut self) {
        sleep_until(self.arrives_at).await;
        let arrived = ArrivalTime {
            at: self.arrives_at,
            ms: Timestamp::now().as_millisecond(),
        };
        self.recorder.on_arrival(&self.arrival, arrived);
        let Some(chat) = self.start_chat(arrived).await else {
            return;
        };
        let mut visit = VisitState {
            arrived,
            patience: self.arrives_at + self.behavior.scale_ms(self.arrival.patience_ms.into()),
            answered: false,
            leaving: false,
            deferred: (false, false),
        };
        let mut closed = api::CloseReason::Unspecified;
        for channel in self.channels.0.clone().iter().cycle() {
            let request = api::WatchChatRequest {
                chat_id: chat.clone(),
            };
            let mut client = VisitorServiceClient::new(channel.clone());
            let opened = tokio::select! {
                opened = timeout(CALL_TIMEOUT, client.watch_chat(request)) => opened,
                () = self.run_end.stopped() => return,
            };
            if let Ok(Ok(watched)) = opened {
                match self
                    .watch_chat(&chat, watched.into_inner(), &mut visit)
                    .await
                {
                    WatchStreamEnd::Closed(how) => {
                        closed = how;
                        break;
                    }
                    WatchStreamEnd::Stopped => return,
                    WatchStreamEnd::Broken => {}
                }
            }
            sleep(RETRY_DELAY).await;
        }
        // Choose by number, so that the same visitors rate in every run.
        let rates = self.number * 61 % 100 < self.behavior.rate.into();
        if closed == api::CloseReason::Answered && rates {
            self.rate_chat(chat).await;
        }
    }

    /// Starts the chat. Returns its id if admitted.
    async fn start_chat(&mut self, arrived: ArrivalTime) -> Option<String> {
        let arrival = &self.arrival;
        let request = api::StartChatRequest {
            request_id: format!("{}-{}", self.behavior.run, self.number),
            queue_id: arrival.queue.clone(),
            languages: arrival.languages.clone(),
            accept_language: String::new(),
            region_id: arrival.region.to_string(),
            visitor_id: arrival.visitor.clone(),
            skills: convert_skills(&arrival.skills),
            priority: arrival.priority,
            weight: arrival.weight,
            topic: arrival.topic.clone(),
            ..Default::default()
        };
        let started = call_with_retry(&self.channels, &mut self.run_end, |channel| {
            let request = request.clone();
            async move { VisitorServiceClient::new(channel).start_chat(request).await }
        });
        match started.await.map(|s| s.into_inner().chat) {
            Ok(Some(chat)) => {
                let chat = to_api_chat(chat);
                self.recorder.on_admitted(&self.arrival, arrived, &chat);
                self.recorder.on_acknowledged(
                    OperationAck {
                        operation: ClientOperation::Start,
                        chat: chat.chat_id.clone(),
                        agent: String::new(),
                        region: self.arrival.region.to_string(),
                    },
                    arrived.at.elapsed(),
                );
                Some(chat.chat_id)
            }
            Ok(None) => {
                self.recorder
                    .on_client_error("the StartChat response contains no chat".to_owned());
                None
            }
            Err(ClientCallError::Rejected(status)) => {
                self.recorder.on_rejected(&self.arrival, arrived, &status);
                None
            }
            Err(ClientCallError::TimedOut) => {
                self.recorder.on_timeout(&self.arrival, arrived);
                None
            }
        }
    }

    /// Watches the chat on one stream.
    async fn watch_chat(
        &mut self,
        chat: &str,
        mut watched: tonic::Streaming<api::VisitorChat>,
        visit: &mut VisitState,
    ) -> WatchStreamEnd {
        loop {
            // Patience does not apply once a chat was deferred. At the end, all leave except the
            // currently deferred.
            let (deferred, ever) = visit.deferred;
            let impatient = !(visit.answered || visit.leaving || ever);
            let lingers = !(visit.leaving || deferred);
            let home = self.run_end.leave_at;
            tokio::select! {
                () = self.run_end.stopped() => return WatchStreamEnd::Stopped,
                () = sleep_until(visit.patience), if impatient => self.leave_chat(chat, visit).await,
                () = sleep_until(home), if lingers => self.leave_chat(chat, visit).await,
                seen = watched.next() => {
                    let Some(Ok(now)) = seen else { return WatchStreamEnd::Broken };
                    let now = to_api_chat(now);
                    if now.answered_ms > 0 && !visit.answered {
                        visit.answered = true;
                        self.recorder.on_answered(&self.arrival, visit.arrived, chat);
                    }
                    visit.deferred.0 = now.phase() == api::ChatPhase::Deferred;
                    visit.deferred.1 |= visit.deferred.0;
                    self.recorder.on_chat_update(&now);
                    if now.phase() == api::ChatPhase::Closed {
                        self.recorder.on_closed(&self.arrival, visit.arrived, &now);
                        return WatchStreamEnd::Closed(now.closed());
                    }
                }
            }
        }
    }

    async fn leave_chat(&mut self, chat: &str, visit: &mut VisitState) {
        let scheduled = Instant::now();
        visit.leaving = true;
        let leave = api::LeaveChatRequest {
            request_id: format!("{}-leave-{}", self.behavior.run, self.number),
            chat_id: chat.to_owned(),
        };
        let left = call_with_retry(&self.channels, &mut self.run_end, |channel| {
            let leave = leave.clone();
            async move { VisitorServiceClient::new(channel).leave_chat(leave).await }
        });
        match left.await {
            Ok(answer) => {
                let now = to_api_chat(answer.into_inner().chat.unwrap_or_default());
                let ack = OperationAck {
                    operation: ClientOperation::Leave,
                    chat: chat.to_owned(),
                    agent: String::new(),
                    region: self.arrival.region.to_string(),
                };
                self.recorder.on_acknowledged(ack, scheduled.elapsed());
                self.recorder.on_chat_update(&now);
            }
            Err(ClientCallError::Rejected(status)) => self.recorder.on_client_error(format!(
                "a visitor could not leave chat {chat}: {}",
                status.message()
            )),
            // The watch reports the outcome.
            Err(ClientCallError::TimedOut) => {}
        }
    }

    async fn rate_chat(&mut self, chat: String) {
        let rate = api::RateChatRequest {
            request_id: format!("{}-rate-{}", self.behavior.run, self.number),
            chat_id: chat.clone(),
            stars: 3 + (self.number % 3) as u32,
            comment: String::new(),
        };
        let scheduled = Instant::now();
        let rated = call_with_retry(&self.channels, &mut self.run_end, |channel| {
            let rate = rate.clone();
            async move { VisitorServiceClient::new(channel).rate_chat(rate).await }
        });
        match rated.await {
            Ok(_) => {
                let ack = OperationAck {
                    operation: ClientOperation::Rate,
                    chat,
                    agent: String::new(),
                    region: self.arrival.region.to_string(),
                };
                self.recorder.on_acknowledged(ack, scheduled.elapsed());
            }
            Err(ClientCallError::Rejected(status)) => self.recorder.on_client_error(format!(
                "a visitor could not rate chat {chat}: {}",
                status.message()
            )),
            Err(ClientCallError::TimedOut) => {}
        }
    }
}
