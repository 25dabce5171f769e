//! The file service for transcripts, and the plain HTTP routes that transfer files.

pub mod query;
mod routes;

use std::sync::Arc;

use axum::routing::any;
use meridian_admission::access::Scope;
use meridian_admission::access::chats::ChatCaller;
use meridian_admission::ingress::transfers::TransferSlots;
use meridian_admission::registry::Registry;
use meridian_admission::request::{origin_of, principal_of, request_key};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId};
use meridian_core::model::conversation::EntryList;
use meridian_core::state::Chat;
use meridian_engine::context::NodeContext;
use meridian_engine::convert::entry_view::entry_to_api;
use meridian_engine::convert::time_fields::read_duration;
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_engine::grants::{LINK_LIFETIME_MS, TranscriptLink};
use meridian_identity::address::parse_recipient;
use meridian_proto::livechat::v1::file_service_server::{FileService, FileServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{to_duration, to_timestamp};
use meridian_rpc::protocol::{ATTACHMENTS_PATH, DOWNLOAD_PATH, TRANSCRIPT_PATH};
use meridian_rpc::status::{conflict, invalid};
use meridian_time::Millis;
use tonic::{Request, Response, Status};

use crate::attachment_store::AttachmentStore;
use crate::email::service::{EmailCaller, EmailHandler};
use crate::transcript::{TranscriptCursor, TranscriptReader};

/// Maximum concurrent uploads of each side. Each may need its full size on the data disk.
const UPLOADS_MAX: usize = 32;
/// Maximum concurrent downloads of attachments and transcripts, for each side.
const DOWNLOADS_MAX: usize = 256;
/// Maximum lifetime of a transcript link made with a widget's proof. A sign-out cannot revoke it.
const WIDGET_LINK_LIFETIME_MS: Millis = Millis::from_mins(5);

/// Serves `FileService`, and the routes that transfer files.
pub(crate) fn install(
    context: &NodeContext,
    store: Option<Arc<AttachmentStore>>,
    email: Arc<EmailHandler>,
    registry: &mut Registry,
) {
    let handler = Arc::new(FileHandler {
        driver: context.driver.clone(),
        store,
        email,
        sends_email: context.settings.email.smtp.is_some(),
        public_url: context.public_url().unwrap_or_default(),
        visitor_slots: SideSlots::new(),
        staff_slots: SideSlots::new(),
    });
    registry.add_service(FileServiceServer::from_arc(handler.clone()));

    let transfer = any(routes::transfer_file).with_state(handler);
    registry.add_route(ATTACHMENTS_PATH, transfer.clone());
    registry.add_route(DOWNLOAD_PATH, transfer.clone());
    registry.add_route(TRANSCRIPT_PATH, transfer);
}

/// Implements `FileService` and the routes for files.
pub struct FileHandler {
    driver: Arc<Driver>,
    store: Option<Arc<AttachmentStore>>,
    email: Arc<EmailHandler>,
    sends_email: bool,
    public_url: String,
    visitor_slots: SideSlots,
    staff_slots: SideSlots,
}

/// The transfer slots of the visitors, or those of the staff.
struct SideSlots {
    uploads: TransferSlots,
    downloads: TransferSlots,
}

impl SideSlots {
    fn new() -> Self {
        Self {
            uploads: TransferSlots::new(UPLOADS_MAX),
            downloads: TransferSlots::new(DOWNLOADS_MAX),
        }
    }
}

impl FileHandler {
    /// Returns a chat that the caller may read, with every acknowledged message and removal.
    async fn read_fresh_chat(
        &self,
        caller: &ChatCaller,
        id: &str,
        list: EntryList,
    ) -> Result<Arc<Chat>, Status> {
        self.driver.wait_linearizable().await?;
        caller.authorize_read(&self.driver, &id.into(), list).await
    }
}

impl FileService for FileHandler {
    async fn get_file_options(
        &self,
        _: Request<GetFileOptionsRequest>,
    ) -> Result<Response<GetFileOptionsResponse>, Status> {
        let limits = self.store.as_ref().map(|store| store.settings());
        Ok(Response::new(GetFileOptionsResponse {
            max_attachment_bytes: limits.map_or(0, |l| l.max_attachment_bytes),
            attachment_extensions: limits.map_or(Vec::new(), |l| l.attachment_types.clone()),
            email: self.sends_email,
        }))
    }

    async fn get_transcript(
        &self,
        request: Request<GetTranscriptRequest>,
    ) -> Result<Response<GetTranscriptResponse>, Status> {
        let (principal, request) = (principal_of(&request), request.into_inner());
        let caller = ChatCaller::identify(principal, Some(request.staff.unwrap_or_default()))?;
        let caller = caller.allow_lookup();
        let cursor = TranscriptCursor::from_token(&request.page_token).ok_or_else(|| {
            invalid(
                "page_token",
                "is not valid; give the previous page's token, or none",
            )
        })?;
        let chat = self.read_fresh_chat(&caller, &request.chat_id, EntryList::Internal);
        let chat = chat.await?;
        let mut link = chat.conversation.channel.clone().unwrap_or_default();
        let mut reader = TranscriptReader::for_staff(chat, cursor);
        let page = reader.read_page(self.driver.history()).await?;
        let mut response = GetTranscriptResponse::default();
        if request.page_token.is_empty() {
            response.text = reader.format_heading();
        }
        response.text += &reader.format_page(&page);
        match reader.is_finished() {
            true => response.text += &reader.format_summary(),
            false => response.next_page_token = reader.cursor().to_token(),
        }
        let lines = page.into_iter().map(|line| TranscriptLine {
            reaction: match line.list {
                EntryList::Public => link
                    .reactions
                    .remove(&line.entry.number)
                    .unwrap_or_default(),
                EntryList::Internal => String::new(),
            },
            entry: Some(entry_to_api(line.entry, &caller.participant.person)),
            internal: line.list == EntryList::Internal,
            failed_copies: line.failed_copies,
            response_time: line.response_ms.and_then(to_duration),
        });
        response.lines = lines.collect();
        Ok(Response::new(response))
    }

    async fn create_transcript_link(
        &self,
        request: Request<CreateTranscriptLinkRequest>,
    ) -> Result<Response<CreateTranscriptLinkResponse>, Status> {
        let (principal, request) = (principal_of(&request), request.into_inner());
        let lifetime_max_ms = match principal.scope {
            Scope::Widget(_) => WIDGET_LINK_LIFETIME_MS,
            _ => LINK_LIFETIME_MS,
        };
        let caller = ChatCaller::identify(principal, request.staff)?;
        let lifetime_ms = read_duration(
            "lifetime",
            request.lifetime,
            (Millis::ONE, LINK_LIFETIME_MS),
        )?
        .unwrap_or(LINK_LIFETIME_MS);
        let chat = self
            .read_fresh_chat(&caller, &request.chat_id, EntryList::Public)
            .await?;
        let link = TranscriptLink {
            chat: chat.id.clone(),
            last_number: chat.conversation.public_count,
        };
        let expires_ms = self.driver.now() + lifetime_ms.min(lifetime_max_ms);
        let url = link.sign_url(&self.driver.state(), &self.public_url, expires_ms);
        let url = url.ok_or(WriteError::Starting)?;

        let action = "made a transcript link for";
        caller
            .audit_sharing(&self.driver, &chat, action, &url)
            .await?;
        Ok(Response::new(CreateTranscriptLinkResponse {
            url,
            expires_at: to_timestamp(expires_ms),
        }))
    }

    async fn email_transcript(
        &self,
        request: Request<EmailTranscriptRequest>,
    ) -> Result<Response<EmailTranscriptResponse>, Status> {
        let source = EmailCaller::from_request(&request);
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let key = request_key(&request.request_id, &request)?;
        let caller = ChatCaller::identify(principal, request.staff)?;
        let (chat, address) = (ChatId::from(request.chat_id), request.address);
        if parse_recipient(&address).is_none() {
            return Err(invalid(
                "address",
                "is not valid; give one address, such as ana@example.com",
            ));
        }
        let found = caller
            .authorize_read(&self.driver, &chat, EntryList::Public)
            .await?;
        if !self.sends_email {
            return Err(conflict(
                "this node sends no email; use a transcript link, or set --smtp",
            ));
        }
        if !self.driver.state().chats().contains_key(&chat) {
            return Err(conflict(format!(
                "chat '{chat}' closed more than ten minutes ago; use a transcript link"
            )));
        }
        let origin = WriteOrigin {
            visitor: !caller.participant.person.is_staff(),
            access: caller.to_personal_access(),
            ..origin
        };
        let actor = Actor::new("chat", chat.as_str());
        if origin.visitor {
            let admit = |name: &_| self.email.admit_email(&source, name, &found, &address);
            self.email.admit_once(&actor, &key, admit).await?;
        } else if !address.eq_ignore_ascii_case(&found.details.email) {
            let admit = |_: &_| self.email.admit_staff_address(&caller, &key);
            self.email.admit_once(&actor, &key, admit).await?;
        }

        // Erasure cannot reach the audit log, so the record omits the address.
        let action = "mailed the transcript of";
        let occasion = format!("{} {address}", key.id.format_digest());
        caller
            .audit_sharing(&self.driver, &found, action, &occasion)
            .await?;

        let command = Command::EmailTranscript { chat, address };
        self.driver.write(key, actor, origin, command).await?;
        Ok(Response::new(EmailTranscriptResponse {}))
    }
}
