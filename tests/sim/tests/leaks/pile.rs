//! Tests the actions on mail without an owner. Random sequences seldom have such mail, because
//! their agents accept at once.

use anyhow::{Context as _, ensure};
use meridian_sim::runtime::run_deterministic;
use serde_json::json;
use tokio::time::timeout;

use crate::model::{Person, Queue};
use crate::node::LeakNode;
use crate::player::{Player, build_first_step};
use crate::steps::{Action, Step};
use crate::{SEARCH_LOCK, TIMEOUT};

#[test]
fn only_its_own_agent_works_on_a_restricted_pile() {
    let _lock = SEARCH_LOCK.lock();
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().to_owned();

    let played = run_deterministic(1, move |_| async move {
        let mut player = Player::start(LeakNode::start(&path, 1).await?).await?;
        timeout(TIMEOUT, Box::pin(player.work_on_pile())).await??;
        Ok(player.finish().await)
    });

    let breaches = played.expect("the pile is played").breaches;
    assert!(breaches.is_empty(), "{breaches:?}");
}

impl Player {
    /// Lets Bea try each action on a mail of the restricted queue, and then Rita.
    async fn work_on_pile(&mut self) -> anyhow::Result<()> {
        let [bea, rita] = [Person::Bea, Person::Rita].map(build_first_step);
        let pause = json!({"setPresence": {"presence": "PRESENCE_BREAK"}});
        self.act_as_agent(&rita, pause).await?;

        for name in [
            "takeNextMail",
            "dismissChat",
            "correctLanguage",
            "transferChat",
        ] {
            let id = self.add_restricted_mail().await?;
            let fields = match name {
                "dismissChat" => json!({"chatId": id, "reason": "DISMISSAL_REASON_SPAM"}),
                "correctLanguage" => json!({"chatId": id, "language": "en"}),
                "transferChat" => json!({"chatId": id, "queueId": Queue::Open.id()}),
                _ => json!({}),
            };

            for step in [bea, rita] {
                // This precedes Rita's transfer, which rightly opens the chat to the other queue.
                self.judge_outputs();

                let reply = self.act_as_agent(&step, json!({name: fields})).await?;
                let has_worked = reply.is_some_and(|r| name != "takeNextMail" || r["chatId"] == id);
                let person = step.person;
                ensure!(
                    has_worked == person.may_work_in(Queue::Restricted),
                    "{name} by {person:?} has worked: {has_worked}; {:?}",
                    self.remarks
                );
            }
        }
        Ok(())
    }

    /// Sends emails until one goes to the restricted queue. Returns the id of its chat.
    async fn add_restricted_mail(&mut self) -> anyhow::Result<String> {
        loop {
            let number = self.outcome.steps.len() + 1;
            let step = Step {
                number,
                action: Action::EmailSupport,
                seed: number as u64,
                ..build_first_step(Person::Kim)
            };
            self.play(step).await?;

            let chat = self.model.chats.get(&number).context("no chat began")?;
            if chat.queue == Queue::Restricted {
                return Ok(chat.id.clone());
            }
        }
    }
}
