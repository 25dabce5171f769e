//! The mock node's search. It returns two chats, whose snippets repeat the request.

use meridian_proto::livechat::v1::history_service_server::HistoryService;
use meridian_proto::livechat::v1::*;
use tonic::{Request, Response, Status};

/// Implements `HistoryService`. The queue `rebuilding` gets the response of a rebuilding store.
pub struct MockHistory;

impl HistoryService for MockHistory {
    async fn search_chats(
        &self,
        request: Request<SearchChatsRequest>,
    ) -> Result<Response<SearchChatsResponse>, Status> {
        let request = request.into_inner();
        let complete = request.queue_id != "rebuilding";
        let (chat_id, closed_at, rating) = match request.page_token.as_str() {
            "" => ("newer", request.ends_at, request.max_rating),
            _ => ("older", request.starts_at, request.min_rating),
        };

        let hit = ChatHit {
            chat_id: chat_id.to_owned(),
            queue_id: request.queue_id,
            closed_at,
            agent_ids: vec!["robo".to_owned(), "ana".to_owned()],
            rating,
            snippet: Some(Snippet {
                source: request.source,
                number: 1,
                before: "Asks for a\n".to_owned(),
                matched: request.query,
                after: " again\u{1b}[2J".to_owned(),
            }),
            ..ChatHit::default()
        };
        Ok(Response::new(SearchChatsResponse {
            chats: vec![hit],
            agent_names: Default::default(),
            next_page_token: "more".to_owned(),
            store: Some(StoreStatus {
                complete,
                percent: if complete { 100 } else { 40 },
                ..StoreStatus::default()
            }),
        }))
    }
}
