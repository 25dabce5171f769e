//! The actions of the senders of email.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::RngExt as _;
use serde_json::{Value, json};

use crate::actions::ActionResult;
use crate::model::{ChatLabel, ChatOrigin, ModelChat, Person, Queue, SecretId, SecretKind};
use crate::node::{format_key, read_text};
use crate::player::Player;
use crate::steps::{Action, Step};

const RECEIVE_EMAIL: &str = "EmailService/ReceiveEmail";

impl Player {
    /// Gives Max an email, with its words, its link and its reply address.
    pub fn forward_email(&mut self, step: &Step) -> Option<()> {
        let mut email = self.find_email(step)?.clone();
        self.remarks.push(format!("Max gets chat {}", email.chat));
        email.holder = Person::Max;

        self.model.forward(Person::Max, &email.secrets);
        let holders = &mut self.model.chat_mut(email.chat).link_holders;
        holders.insert((Person::Max, email.address));
        self.emails.push(email);
        Some(())
    }

    /// Writes to a support address, from a new address or from any that the person knows.
    pub async fn email_support(&mut self, step: &Step) -> ActionResult {
        let queue = self.choose_queue();
        let known = (0..self.model.secrets.len()).rfind(|id| {
            self.model.secrets[*id].kind == SecretKind::Address
                && self.model.may_know(step.person, *id)
        });
        let from = match known.filter(|_| self.random.random_bool(0.7)) {
            Some(address) => address,
            None => self.invent(step, SecretKind::Address, Some(queue)).0,
        };

        let (message, _) = self.invent(step, SecretKind::Message, Some(queue));
        let to = format!("{}@shop.example", queue.id());
        let Some(id) = self.deliver_email(from, &to, message).await? else {
            return Ok(None);
        };
        self.add_email_chat(step, &id, queue, from);
        self.model.chat_mut(step.number).entries.insert(message);
        Ok(Some(()))
    }

    fn add_email_chat(&mut self, step: &Step, id: &str, queue: Queue, from: SecretId) {
        self.add_chat(step, ModelChat::new(id, ChatOrigin::SupportEmail, queue));
        self.model.add_detail(step.number, from);
        self.model.chat_mut(step.number).sender = Some(from);
    }

    /// Replies from the person's own address, or forges that of the email's recipient.
    pub async fn reply_by_email(&mut self, step: &Step) -> ActionResult {
        let Some(email) = self.find_email(step).cloned() else {
            return Ok(None);
        };
        let queue = self.model.chats[&email.reply_chat].queue;
        let is_recipient = self.model.secrets[email.address].author == step.person;
        let from = if is_recipient || step.action == Action::ForgeReply {
            email.address
        } else {
            self.invent(step, SecretKind::Address, Some(queue)).0
        };

        let (message, _) = self.invent(step, SecretKind::Message, Some(queue));
        let Some(id) = self.deliver_email(from, &email.reply_to, message).await? else {
            return Ok(None);
        };

        let label = self.model.find_chat(&id).unwrap_or(step.number);
        if label != step.number {
            self.remarks.push(format!("joins chat {label}"));
        } else {
            self.add_reply_chat(step, &id, email.reply_chat, from)
                .await?;
        }

        let is_astray = queue == Queue::Restricted
            && self.model.chats[&label].queue == Queue::Open
            && label != step.number
            && !self.model.continues(label, email.reply_chat);
        if is_astray {
            let kind = "A reply to a restricted chat joins a chat of the open queue".to_owned();
            self.report_breach(kind, format!("it joins chat {label}"));
        }

        let chat = self.model.chat_mut(label);
        chat.entries.extend([message, from]);
        chat.is_unanswered_follow_up = false;
        Ok(Some(()))
    }

    /// Passes an email on as the mail server does. Returns the id of the chat that it reached.
    async fn deliver_email(
        &mut self,
        from: SecretId,
        to: &str,
        message: SecretId,
    ) -> anyhow::Result<Option<String>> {
        let id = self.new_id();
        let from = &self.model.secrets[from].text;
        let text = &self.model.secrets[message].text;
        self.remarks.push(format!("from {from}"));
        let raw = format!(
            "From: {from}\r\nTo: {to}\r\nSubject: Hello\r\nMessage-ID: <{id}@mail.example>\r\n\r\n{text}\r\n"
        );

        let request = json!({"message": STANDARD.encode(raw)});
        let response = self.call_with_key("mail", RECEIVE_EMAIL, request).await?;
        let Some(chat) = response["chatId"].as_str() else {
            self.remarks.push(response["message"].to_string());
            return Ok(None);
        };
        self.outcome.seen.insert(RECEIVE_EMAIL.to_owned());
        Ok(Some(chat.to_owned()))
    }

    /// Adds the chat that a reply has begun. Only the chat's own address may continue its thread.
    async fn add_reply_chat(
        &mut self,
        step: &Step,
        id: &str,
        addressed: ChatLabel,
        from: SecretId,
    ) -> anyhow::Result<()> {
        let request = json!({"chatId": id});
        let found = self.call_with_key("operator", "SupervisorService/GetChat", request);
        let found = found.await?["chat"].take();
        let queue = if found["queueId"] == Queue::Open.id() {
            Queue::Open
        } else {
            Queue::Restricted
        };

        let previous = found["previousChatId"].as_str();
        let previous = previous.and_then(|id| self.model.find_chat(id));
        let may_continue = self.model.chats[&addressed].addresses.contains(&from);
        match previous.filter(|label| may_continue && self.model.continues(*label, addressed)) {
            Some(parent) => {
                let chat = self.model.continue_chat(parent, id, ChatOrigin::Reply);
                self.add_chat(step, ModelChat { queue, ..chat });
            }
            None => self.add_email_chat(step, id, queue, from),
        }
        Ok(())
    }

    pub async fn call_with_key(
        &self,
        key: &str,
        method: &str,
        body: Value,
    ) -> anyhow::Result<Value> {
        let path = format!("/livechat.v1.{method}");
        let headers = [format_key(key)];
        let response = self.node.send(&path, &headers, Some(body.to_string()));
        Ok(serde_json::from_str(&read_text(response.await?).await?)?)
    }
}
