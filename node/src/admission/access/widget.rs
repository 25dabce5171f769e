//! Identifies the visitor of a widget, and the chat that they may resume.

use std::sync::{Arc, OnceLock};

use meridian_routing::ids::ChatId;
use meridian_routing::model::Widget;
use meridian_routing::state::Chat;
use tonic::Status;

use crate::base::credentials::tokens::{self, Credential};
use crate::base::credentials::visitor_jwt::verify_visitor;
use crate::base::metrics;
use crate::base::status::{invalid, not_found, unauthenticated};
use crate::engine::driver::{Driver, WriteError};

/// Returns a widget's settings.
pub(crate) fn find_widget(driver: &Driver, id: &str) -> Result<Widget, Status> {
    let found = driver
        .state()
        .workspace()
        .widgets
        .iter()
        .find(|widget| widget.id == id)
        .cloned();
    found.ok_or_else(|| match driver.lifecycle().is_ready() {
        true => not_found("data-widget", "widget", id),
        false => WriteError::Starting.into(),
    })
}

/// A call from a widget that needs no chat yet. It has the rights and limits of an anonymous
/// visitor.
pub(crate) struct WidgetVisit {
    pub(crate) widget: Widget,
    /// The id that the website signed; empty = unknown.
    pub(crate) visitor: String,
    /// The chat in the browser's cookie. It may belong to the previous user of the computer.
    cookie_chat: Option<ChatId>,
    /// The token of the chat that this call started. It leaves the node only in a cookie.
    pub(crate) new_token: OnceLock<String>,
}

impl WidgetVisit {
    /// Verifies the website's `jwt` and the cookie's `token`. An invalid cookie is ignored.
    pub(crate) fn new(
        driver: &Driver,
        widget: &str,
        jwt: Option<&[u8]>,
        token: Option<String>,
    ) -> Result<Self, Status> {
        let (widget, now) = (find_widget(driver, widget)?, driver.now());
        let visitor = match jwt.filter(|jwt| !jwt.is_empty()) {
            Some(jwt) => verify_visitor(jwt, &widget, now).map_err(|error| error.to_string()),
            None if widget.require_token => {
                Err("this widget needs a signed token in data-visitor".to_owned())
            }
            None => Ok(String::new()),
        };
        let visitor = visitor.map_err(|reason| {
            metrics::observe_rejection("call", "unknown");
            unauthenticated(reason)
        })?;
        let cookie_chat =
            match token.and_then(|token| tokens::verify_token(&token, &driver.state(), now)) {
                Some(Credential::Chat(chat)) => Some(chat),
                _ => None,
            };
        Ok(Self {
            widget,
            visitor,
            cookie_chat,
            new_token: OnceLock::new(),
        })
    }

    pub(crate) fn from_request<T>(request: &tonic::Request<T>) -> Option<Arc<Self>> {
        request.extensions().get().cloned()
    }

    /// Rejects a queue that the widget does not list.
    pub(crate) fn check_queue(&self, id: &str) -> Result<(), Status> {
        match self.widget.queues.iter().any(|queue| queue.as_str() == id) {
            true => Ok(()),
            false => Err(invalid(
                "queue_id",
                "is not a queue of this widget; add it to the widget's `queues`",
            )),
        }
    }

    /// Returns the cookie's chat, if it is this visitor's and is open or recently closed.
    pub(crate) async fn find_own_chat(&self, driver: &Driver) -> Result<Option<Arc<Chat>>, Status> {
        let Some(id) = &self.cookie_chat else {
            return Ok(None);
        };
        // A lagging replica would miss a new chat, or resume one that has ended.
        driver.wait_linearizable().await?;
        Ok(driver
            .state()
            .chats()
            .get(id)
            .filter(|chat| chat.visitor == self.visitor)
            .cloned())
    }
}
