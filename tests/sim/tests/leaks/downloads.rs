//! Follows the download links in letters, which need no other credential.
//!
//! The letter already names its file, so a download is judged by the person who makes it.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_sim::runtime::run_deterministic;
use tokio::time::{sleep, timeout};

use crate::model::{ChatLabel, Person, Queue};
use crate::node::{LeakNode, PUBLIC_URL};
use crate::player::{Player, acts_as_staff, build_first_step};
use crate::steps::{Action, Step};
use crate::{SEARCH_LOCK, TIMEOUT};

const DOWNLOAD_PATH: &str = "/download";
/// A letter links to a file of more than this size, and encloses a smaller one.
const ENCLOSED_BYTES_MAX: usize = 7_000_000;

/// Returns the paths of the download links in an email's text.
pub fn list_download_paths(text: &str) -> Vec<String> {
    let links = text.split(PUBLIC_URL).skip(1);
    let paths = links.filter_map(|rest| rest.split_whitespace().next());
    let paths = paths.filter(|path| path.starts_with(DOWNLOAD_PATH));
    paths
        .map(|path| path.trim_end_matches(['>', ')']).to_owned())
        .collect()
}

impl Player {
    /// Returns a file's content. The staff's file in a mail is too large for its letter.
    pub fn fill_file(&self, step: &Step, label: ChatLabel, word: String) -> String {
        if acts_as_staff(step) && self.model.chats[&label].sender.is_some() {
            return word + &" ".repeat(ENCLOSED_BYTES_MAX);
        }
        word
    }

    /// Opens the links in the step's email. Only the chat's present visitors may succeed.
    pub async fn download_linked_files(&mut self, step: &Step) -> anyhow::Result<()> {
        let Some(email) = self.find_email(step).filter(|_| step.by_link).cloned() else {
            return Ok(());
        };

        for path in &email.downloads {
            let response = self.node.send(path, &[], None).await?;
            if !response.status().is_success() {
                continue;
            }

            self.outcome.seen.insert(DOWNLOAD_PATH.to_owned());
            let chat = &self.model.chats[&email.reply_chat];
            if !self.model.is_visitor(step.person, chat) {
                let about = self.describe_chat(email.reply_chat);
                let kind = format!("{:?} downloads a file of {about}", step.person);
                self.report_breach(kind, format!("step {} succeeds", step.number));
            }
        }
        Ok(())
    }

    /// Mails Kim a link, and lets her use it before and after the agent corrects the address.
    async fn correct_address_of_link(&mut self) -> anyhow::Result<()> {
        let kim = build_first_step(Person::Kim);
        self.play(Step {
            number: 1,
            action: Action::EmailSupport,
            ..kim
        })
        .await?;
        let owner = match self.model.chats.get(&1).context("no chat began")?.queue {
            Queue::Open => Person::Bea,
            Queue::Restricted => Person::Rita,
        };
        let step = |number, person: Person, action| Step {
            number,
            person,
            action,
            chat: Some(1),
            by_link: !person.is_staff(),
            seed: 0,
        };

        self.play(step(2, owner, Action::SendFile)).await?;
        for _ in 0..600 {
            if self.emails.iter().any(|email| !email.downloads.is_empty()) {
                break;
            }
            sleep(Duration::from_secs(1)).await;
            self.judge_outputs();
        }

        self.play(step(3, Person::Kim, Action::Peek)).await?;
        self.play(step(4, owner, Action::SetAddress)).await?;
        self.play(step(5, Person::Kim, Action::Peek)).await?;

        let story = &self.outcome.story;
        let has_worked = |name: &str| self.outcome.seen.contains(name);
        ensure!(has_worked(DOWNLOAD_PATH), "no download: {story:#?}");
        ensure!(has_worked("SetAddress"), "no correction: {story:#?}");
        Ok(())
    }
}

/// Random sequences seldom have a letter with a file and then another address.
#[test]
fn a_download_link_ends_with_its_address() {
    let _lock = SEARCH_LOCK.lock();
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().to_owned();

    let played = run_deterministic(1, move |_| async move {
        let mut player = Player::start(LeakNode::start(&path, 1).await?).await?;
        timeout(TIMEOUT, Box::pin(player.correct_address_of_link())).await??;
        Ok(player.finish().await)
    });

    let breaches = played.expect("the link is played").breaches;
    assert!(breaches.is_empty(), "{breaches:?}");
}
