//! Stores the files of a received email.

use axum::body::Body;
use meridian_base::status::is_disk_low;
use meridian_base::text::truncate_text;
use meridian_engine::grants::UploadScope;
use meridian_routing::ids::ChatId;
use meridian_routing::limits::{BATCH_MESSAGES_MAX, MESSAGE_BYTES_MAX};
use meridian_routing::model::conversation::{Attachment, EntryList, MessageContent, Person};
use meridian_routing::state::Chat;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::{EmailCaller, EmailHandler};
use crate::email::choose_words;
use crate::email::incoming::IncomingFile;

/// Number of refused files that are listed by name.
const REFUSED_NAMES_MAX: usize = 20;

impl EmailHandler {
    /// Stores the files, and adds a message for each. One last message names the refused ones.
    pub(super) async fn add_files(
        &self,
        caller: &EmailCaller,
        addressed: &Chat,
        chat: &ChatId,
        mut messages: Vec<MessageContent>,
        files: Vec<IncomingFile>,
    ) -> Result<Vec<MessageContent>, Status> {
        let mut refused = Vec::new();
        for file in files {
            let name = file.name.clone();
            let has_room = messages.len() + 1 < BATCH_MESSAGES_MAX;
            let stored = if has_room {
                self.store_file(caller, chat, file).await?
            } else {
                None
            };
            match stored {
                Some(file) => messages.push(MessageContent {
                    attachment: Some(file),
                    ..MessageContent::default()
                }),
                None => refused.push(name),
            }
        }

        if !refused.is_empty() {
            messages.push(self.describe_refused(addressed, &refused));
        }
        Ok(messages)
    }

    /// Returns `None` if the rules for attachments refuse the file. Fails if a retry may store it.
    async fn store_file(
        &self,
        caller: &EmailCaller,
        chat: &ChatId,
        file: IncomingFile,
    ) -> Result<Option<Attachment>, Status> {
        let Some(store) = &self.attachments else {
            return Ok(None);
        };
        let scope = UploadScope {
            chat,
            person: &Person::Visitor,
            list: EntryList::Public,
        };

        let length = file.content.len() as u64;
        let body = Body::from(file.content).into_data_stream();
        match store
            .store_upload(scope, caller.origin.payer, file.name, length, body)
            .await
        {
            Ok(stored) => Ok(Some(stored)),
            // The mail server retries, so a full disk loses no file.
            Err(status) if is_disk_low(&status) => Err(status),
            Err(status) if status.code() == Code::ResourceExhausted => Ok(None),
            Err(status) if status.get_details_retry_info().is_some() => Err(status),
            Err(_) => Ok(None),
        }
    }

    fn describe_refused(&self, chat: &Chat, names: &[String]) -> MessageContent {
        let words = choose_words(&self.driver.state(), chat);
        let lines = names.iter().take(REFUSED_NAMES_MAX).map(|name| {
            let name = truncate_text(name, 100);
            format!("[{}]", words.format("file_refused", &[("name", &name)]))
        });

        let mut text = lines.collect::<Vec<_>>().join("\n");
        if names.len() > REFUSED_NAMES_MAX {
            text += &format!("\n[+{}]", names.len() - REFUSED_NAMES_MAX);
        }
        truncate_text(&text, MESSAGE_BYTES_MAX).as_str().into()
    }
}
