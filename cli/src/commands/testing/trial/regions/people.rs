//! The simulated colleagues and visitors. They are ordinary users of the client library.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use meridian_client::{AgentClient, AgentEvent, Client, ClientError};
use meridian_local_cluster::LocalNode;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::time::ToMillis as _;
use serde::Deserialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::OFFICES;
use crate::error::CliError;
use crate::output::Output;
use crate::time::now_ms;

/// Time for the colleagues to sign on before the first visitor comes.
const SIGN_ON_TIME: Duration = Duration::from_secs(3);
/// Pause between one visitor's answer and the next visitor.
const VISITOR_PAUSE: Duration = Duration::from_secs(15);
/// A visitor leaves if nobody answers within this time.
const VISITOR_PATIENCE: Duration = Duration::from_secs(60);
/// A colleague ends a simulated visitor's chat after this much silence.
const SIMULATED_SILENCE: Duration = Duration::from_secs(25);
/// A colleague ends the newcomer's own chat after this much silence.
const NEWCOMER_SILENCE: Duration = Duration::from_secs(10 * 60);
/// Interval between a colleague's checks for silent chats.
const SILENCE_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Chats in this language go to the newcomer, so only the control page starts them.
const NEWCOMER_LANGUAGE: &str = "pt";

static SCRIPT: LazyLock<TrialScript> = LazyLock::new(|| {
    serde_json::from_str(include_str!("page/script.json")).expect("a valid script")
});

/// The visitors and their words. The control page offers the same ones.
#[derive(Deserialize)]
struct TrialScript {
    queue: String,
    visitors: Vec<TrialVisitor>,
    phrases: BTreeMap<String, TrialPhrases>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TrialVisitor {
    name: String,
    time_zone: String,
    language: String,
}

#[derive(Deserialize)]
struct TrialPhrases {
    question: String,
    answer: String,
    /// The first words in a chat that another agent began.
    takeover: String,
    /// The reply to any further message.
    reply: String,
}

fn find_phrases(tag: &str) -> &'static TrialPhrases {
    let language = tag.split('-').next().unwrap_or_default();
    SCRIPT
        .phrases
        .get(language)
        .unwrap_or(&SCRIPT.phrases["en"])
}

/// Starts the people, who act until the set is dropped. Colleagues prefer their office's node.
pub(super) fn spawn_people(
    nodes: &[LocalNode],
    token: &str,
    output: &Output,
) -> Result<JoinSet<()>, CliError> {
    let connect = |first: usize| {
        let in_order = nodes.iter().cycle().skip(first).take(nodes.len());
        let builder = Client::builder(in_order.map(|node| &node.client));
        builder.api_key(token).build().map_err(CliError::from_error)
    };

    let mut people = JoinSet::new();
    for (i, office) in OFFICES.iter().enumerate() {
        for id in office.colleagues {
            let work = TrialColleague::work(connect(i)?, id);
            people.spawn(report_end(output.clone(), id, work));
        }
    }
    people.spawn(report_end(
        output.clone(),
        "visitors",
        send_visitors(connect(0)?),
    ));
    Ok(people)
}

/// Notes why a simulation ends, such as because the newcomer has signed on as that colleague.
async fn report_end(
    output: Output,
    name: &'static str,
    simulation: impl Future<Output = Result<(), ClientError>>,
) {
    if let Err(error) = simulation.await {
        output.print_note(&format!("No longer simulating {name}: {error}"));
    }
}

async fn send_visitors(client: Client) -> Result<(), ClientError> {
    sleep(SIGN_ON_TIME).await;

    for visitor in SCRIPT.visitors.iter().cycle() {
        if visitor.language != NEWCOMER_LANGUAGE {
            tolerate_failed_call(ask_question(&client, visitor).await)?;
            sleep(VISITOR_PAUSE).await;
        }
    }
    Ok(())
}

async fn ask_question(client: &Client, visitor: &TrialVisitor) -> Result<(), ClientError> {
    let request = api::StartChatRequest {
        queue_id: SCRIPT.queue.clone(),
        languages: vec![visitor.language.clone()],
        time_zone: visitor.time_zone.clone(),
        topic: find_phrases(&visitor.language).question.clone(),
        contact_details: Some(api::ContactDetails {
            name: visitor.name.clone(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut chat = client.start_chat(request).await?;

    if timeout(VISITOR_PATIENCE, chat.next_message())
        .await
        .is_err()
    {
        chat.leave().await?;
    }
    Ok(())
}

/// Ignores a failed call, because the newcomer may close any chat or queue, and kill any node.
fn tolerate_failed_call(result: Result<(), ClientError>) -> Result<(), ClientError> {
    match result {
        Err(ClientError::Rejected { .. } | ClientError::Unavailable(_)) => Ok(()),
        other => other,
    }
}

/// An agent who accepts every offer, answers every message, and ends silent chats.
struct TrialColleague {
    id: &'static str,
    agent: AgentClient,
    chats: BTreeMap<String, ColleagueChat>,
}

struct ColleagueChat {
    phrases: &'static TrialPhrases,
    /// Messages from before this time get no reply of their own.
    taken_at_ms: i64,
    silent_since: Instant,
    silence_max: Duration,
}

impl TrialColleague {
    /// Stays signed on around the clock, because the schedule alone decides who gets offers.
    async fn work(client: Client, id: &'static str) -> Result<(), ClientError> {
        let mut colleague = Self {
            id,
            agent: client.sign_on(id).await?,
            chats: BTreeMap::new(),
        };

        loop {
            let event = timeout(SILENCE_CHECK_INTERVAL, colleague.agent.next_event()).await;
            if let Ok(event) = event {
                tolerate_failed_call(colleague.handle_event(event?).await)?;
            }
            tolerate_failed_call(colleague.end_silent_chat().await)?;
        }
    }

    async fn handle_event(&mut self, event: AgentEvent) -> Result<(), ClientError> {
        match event {
            AgentEvent::Welcome(welcome) => {
                for chat in &welcome.chats {
                    tolerate_failed_call(self.track_chat(chat).await)?;
                }
            }
            AgentEvent::Offer(offer) => {
                self.agent.accept(&offer).await?;
            }
            AgentEvent::Chat(chat) => self.track_chat(&chat).await?,
            AgentEvent::Message { chat_id, entry } => {
                if let Some(chat) = self.chats.get_mut(&chat_id)
                    && entry.created_at.to_millis() > chat.taken_at_ms
                {
                    chat.silent_since = Instant::now();
                    self.agent.send(&chat_id, &chat.phrases.reply).await?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Answers a new chat, and forgets one that has ended or moved on.
    async fn track_chat(&mut self, chat: &api::Chat) -> Result<(), ClientError> {
        let id = &chat.chat_id;
        if chat.agent_id != self.id || chat.phase() != api::ChatPhase::Active {
            self.chats.remove(id);
            return Ok(());
        }
        if self.chats.contains_key(id) {
            return Ok(());
        }

        let phrases = find_phrases(&chat.served_language);
        let is_simulated = chat.queue_id == SCRIPT.queue;
        let held = ColleagueChat {
            phrases,
            taken_at_ms: now_ms(),
            silent_since: Instant::now(),
            silence_max: if is_simulated {
                SIMULATED_SILENCE
            } else {
                NEWCOMER_SILENCE
            },
        };
        self.chats.insert(id.clone(), held);

        let text = if is_simulated && chat.response_times.is_none() {
            &phrases.answer
        } else {
            &phrases.takeover
        };
        self.agent.send(id, text).await.map(drop)
    }

    async fn end_silent_chat(&mut self) -> Result<(), ClientError> {
        let silent = self
            .chats
            .iter()
            .find(|(_, chat)| chat.silent_since.elapsed() > chat.silence_max);
        let Some(chat_id) = silent.map(|(id, _)| id.clone()) else {
            return Ok(());
        };
        self.chats.remove(&chat_id);

        let end = api::EndChat {
            chat_id: chat_id.clone(),
            last_seen_number: None,
        };
        self.agent.perform(Action::EndChat(end)).await?;
        let finish = Action::FinishWrapUp(api::FinishWrapUp { chat_id });
        self.agent.perform(finish).await.map(drop)
    }
}
