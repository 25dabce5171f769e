//! Lets the pages of one node use the other nodes. `node/helpdesk/pages/shared/nodes.js` is the
//! client.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use axum::response::{IntoResponse as _, NoContent, Redirect, Response};
use cookie::{Cookie, SameSite};
use meridian_engine::contacts::THREAD_KEPT_MS;
use meridian_engine::driver::Driver;
use meridian_environment::settings::web::WebSettings;
use meridian_identity::credentials::sessions::LINK_SESSION_MS;
use meridian_identity::credentials::tokens::verify_token;
use meridian_identity::credentials::widget_tokens::BrowserToken;
use meridian_rpc::status::unauthenticated;
use meridian_time::Millis;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tonic::Status;

use crate::accept::read_page_id;
use crate::alive::{AlivePace, WidgetStreams};
use crate::cookies::WebPage;
use crate::errors::JSON;
use crate::heartbeat::DeskHeartbeats;
use crate::origins::{PREFLIGHT_MAX_AGE, SITE};
use crate::sign_in::WALLBOARD_COOKIE_MS;
use crate::tickets::{Ticket, UsedTickets};

/// Response header with a ticket for the page's cookie.
const TICKET_HEADER: HeaderName = HeaderName::from_static("meridian-ticket");
/// Response headers that the pages read.
const EXPOSED_HEADERS: &str = "meridian-agent, meridian-browser, meridian-cluster-uuid, \
    meridian-pages, meridian-poll, meridian-ticket";
/// A cookie holds 4 KiB, and Base64 adds a third.
const TICKET_BYTES_MAX: usize = 6 << 10;
/// Time allowed to receive a ticket.
const TICKET_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses among which a page can change. Both are empty if there is no choice.
#[derive(Default)]
pub(super) struct NodeOrigins {
    /// The members' `--node-url`.
    pub(super) nodes: BTreeSet<String>,
    /// This node's `--public-url`.
    pub(super) public: String,
}

/// The page behind a request, if it has a choice of nodes.
pub(super) struct PageCaller {
    cookie: String,
    /// Set if the request names one of the nodes' origins as its source.
    origin: Option<HeaderValue>,
    /// True if the page's node has another registrable domain.
    is_cross_site: bool,
    /// True if the request addresses this node's own host.
    is_direct: bool,
}

/// Admits the pages of other nodes, and shares cookies with their hosts.
pub(super) struct Failover {
    driver: Arc<Driver>,
    node_url: Option<String>,
    pub(super) public_url: Option<String>,
    used: Mutex<UsedTickets>,
    started: Instant,
    widget_streams: WidgetStreams,
    desk_heartbeats: DeskHeartbeats,
}

impl Failover {
    pub(super) fn new(driver: Arc<Driver>, settings: &WebSettings) -> Self {
        Self {
            driver,
            node_url: settings.node_url.clone(),
            public_url: settings.public_url().map(str::to_owned),
            used: Mutex::default(),
            started: Instant::now(),
            widget_streams: WidgetStreams::default(),
            desk_heartbeats: DeskHeartbeats::default(),
        }
    }

    pub(super) fn list_origins(&self) -> NodeOrigins {
        let public = self.public_url.clone().unwrap_or_default();
        let nodes = BTreeSet::from_iter(self.driver.state().meta().node_urls.values().cloned());

        if nodes.iter().all(|node| *node == public) {
            return NodeOrigins::default();
        }
        NodeOrigins { nodes, public }
    }

    /// Marks a request from another node's page as same-origin, for all later checks.
    ///
    /// Only the exact origins count. Scripts cannot forge `Origin`.
    pub(super) fn admit_page(&self, request: &mut Request) -> Option<PageCaller> {
        let (page, rest) = WebPage::split_path(request.uri().path())?;
        let cookie = page.cookie_name();
        let is_method = rest.starts_with("/api/livechat.");
        let pace = match (page, read_page_id(request.headers())) {
            (WebPage::Embed(_), _) => AlivePace::Widget(self.widget_streams.clone()),
            (WebPage::Desk, Some(id)) => AlivePace::Desk(self.desk_heartbeats.clone(), id),
            (WebPage::Desk, None) | (WebPage::Wall, _) => AlivePace::Staff,
        };
        request.extensions_mut().insert(pace);

        let NodeOrigins { nodes, public } = self.list_origins();
        if nodes.is_empty() {
            return None;
        }

        let is_direct = self.is_addressed(request);
        let headers = request.headers_mut();
        let origin = headers.get(header::ORIGIN).cloned().filter(|origin| {
            !origin.is_empty() && nodes.iter().chain([&public]).any(|known| origin == known)
        });
        let is_cross_site = headers.get(SITE).is_some_and(|site| site == "cross-site");

        if origin.is_some() {
            headers.insert(SITE, HeaderValue::from_static("same-origin"));
            // The pages label JSON as text, which saves the round trip of a preflight.
            if is_method && is_text(headers) {
                headers.insert(header::CONTENT_TYPE, JSON);
            }
        }
        Some(PageCaller {
            cookie,
            origin,
            is_cross_site,
            is_direct,
        })
    }

    fn is_addressed(&self, request: &Request) -> bool {
        let host = request.headers().get(header::HOST);
        let called = request.uri().authority().map(|called| called.as_str());
        let called = called.or_else(|| host?.to_str().ok());

        let own = self.node_url.as_ref().and_then(|url| url.split_once("://"));
        own.is_some_and(|(_, own)| Some(own) == called)
    }

    /// Adds a ticket for each new cookie, and lets another node's page read the response.
    pub(super) fn finish_response(&self, caller: PageCaller, response: &mut Response) {
        let given = response.extensions_mut().remove::<TicketOrder>();
        let headers = response.headers_mut();
        let stored = find_stored_cookie(headers, &caller.cookie);

        let token = match given {
            Some(TicketOrder(token)) => token,
            None => stored.as_ref().map(|cookie| cookie.value().to_owned()),
        };
        if let Some(token) = token.filter(|token| !token.is_empty())
            && let Some(ticket) = self.issue_ticket(token, &caller)
        {
            headers.insert(TICKET_HEADER, ticket);
        }

        let Some(origin) = caller.origin else { return };
        // Browsers accept no other cookie from another site.
        if let Some(mut cookie) = stored.filter(|_| caller.is_cross_site) {
            cookie.set_same_site(SameSite::None);
            cookie.set_partitioned(true);
            if let Ok(value) = HeaderValue::try_from(cookie.to_string()) {
                headers.insert(header::SET_COOKIE, value);
            }
        }
        allow_origin(headers, origin);
    }

    fn issue_ticket(&self, token: String, caller: &PageCaller) -> Option<HeaderValue> {
        let ticket = Ticket::new(token, self.driver.now());
        let sealed = ticket.seal(&caller.cookie, &self.driver.state())?;

        // This host has the cookie already.
        if caller.is_direct {
            self.spend_ticket(&ticket);
        }
        HeaderValue::try_from(sealed).ok()
    }

    fn spend_ticket(&self, ticket: &Ticket) -> bool {
        let uptime = Millis::from_std(self.started.elapsed());
        let now = self.driver.now();

        self.used.lock().spend(ticket, now, uptime)
    }

    /// Returns the token in the page's cookie, if it is valid.
    pub(super) fn find_session(&self, page: WebPage<'_>, request: &HeaderMap) -> Option<String> {
        let token = page.read_token(request)?;
        let now = self.driver.now();
        let state = self.driver.state();

        let is_valid = match page {
            WebPage::Embed(widget) => BrowserToken::verify(&token, widget, &state, now).is_some(),
            _ => verify_token(&token, &state, now).is_some(),
        };
        is_valid.then_some(token)
    }

    /// Tells a page whether it can work here. Browsers would log any other status than 200.
    pub(super) fn describe_node(&self, page: WebPage<'_>, request: &HeaderMap) -> Response {
        let body = serde_json::json!({
            "isReady": self.driver.can_serve_connected(),
            // The disk reserve limits only visitors.
            "isFull": matches!(page, WebPage::Embed(_)) && !self.driver.has_disk_room(0),
            "hasSession": self.find_session(page, request).is_some(),
            "nodes": Vec::from_iter(self.list_origins().nodes).join(" "),
        });

        ([(header::CONTENT_TYPE, JSON)], body.to_string()).into_response()
    }

    /// Responds with a ticket for the page's cookie, if it has one.
    pub(super) fn offer_ticket(&self, page: WebPage<'_>, request: &HeaderMap) -> Response {
        let mut response = NoContent.into_response();
        let order = TicketOrder(self.find_session(page, request));

        response.extensions_mut().insert(order);
        response
    }

    /// Sets the page's cookie from the ticket in the request's body.
    pub(super) async fn redeem_ticket(
        &self,
        page: WebPage<'_>,
        request: Request,
    ) -> Result<Response, Status> {
        let body = timeout(
            TICKET_TIMEOUT,
            to_bytes(request.into_body(), TICKET_BYTES_MAX),
        )
        .await;
        let body = body.ok().and_then(Result::ok).unwrap_or_default();
        let sealed = String::from_utf8_lossy(&body);

        let ticket = Ticket::open(&sealed, &page.cookie_name(), &self.driver.state());
        let ticket = ticket.filter(|ticket| self.spend_ticket(ticket));
        let ticket = ticket
            .ok_or_else(|| unauthenticated("the ticket is used or has expired: get a new one"))?;

        // A token expires by itself, so a new cookie does not prolong its session.
        let lifetime = match page {
            WebPage::Desk => LINK_SESSION_MS,
            WebPage::Wall => WALLBOARD_COOKIE_MS,
            WebPage::Embed(_) => THREAD_KEPT_MS,
        };
        let mut response = (page.store_token(&ticket.token, lifetime), NoContent).into_response();
        response.extensions_mut().insert(TicketOrder(None));
        Ok(response)
    }

    /// Moves the start of an OIDC sign-in to the public URL, where the provider will return.
    pub(super) fn redirect_sign_in(&self, uri: &Uri) -> Option<Response> {
        let public = self.public_url.as_ref()?;
        // A proxy may replace `Host`, so the query ends the redirection.
        let is_needed = self.node_url.as_ref()? != public && uri.query().is_none();

        is_needed.then(|| Redirect::to(&format!("{public}{}?public", uri.path())).into_response())
    }
}

/// The token for a response's ticket, in place of the cookie that it sets. `None` = no ticket.
#[derive(Clone)]
struct TicketOrder(Option<String>);

/// Answers the preflight of an admitted page.
pub(super) fn answer_preflight(request: &HeaderMap) -> Response {
    let mut headers = HeaderMap::new();
    let max_age = HeaderValue::from(PREFLIGHT_MAX_AGE.as_secs());

    headers.insert(header::ACCESS_CONTROL_MAX_AGE, max_age);
    if let Some(names) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    (headers, NoContent).into_response()
}

fn allow_origin(response: &mut HeaderMap, origin: HeaderValue) {
    let exposed = HeaderValue::from_static(EXPOSED_HEADERS);
    let allowed = HeaderValue::from_static("true");

    response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, allowed);
    response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    response.append(header::VARY, HeaderValue::from_static("origin"));
}

fn is_text(request: &HeaderMap) -> bool {
    let kind = request.get(header::CONTENT_TYPE);

    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"))
}

/// Returns the cookie with this name that a response sets or deletes.
fn find_stored_cookie(response: &HeaderMap, name: &str) -> Option<Cookie<'static>> {
    let line = response.get(header::SET_COOKIE)?.to_str().ok()?;

    Cookie::parse(line.to_owned())
        .ok()
        .filter(|cookie| cookie.name() == name)
}
