//! The sign-in and the refresh that all pages of the desk share: `desk/main.js`, `desk/state.js`.
//!
//! The staff opens the desk every day, so its files come from the browser's cache.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_client::generate_request_id;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::account_service_client::AccountServiceClient;
use meridian_proto::livechat::v1::file_service_client::FileServiceClient;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use tokio::task::JoinSet;
use tonic::codegen::http::{Request, header};
use tonic::{Code, Status};

use super::{PageKind, call, fetch_patiently, hosts, request_file, start_timer};
use crate::clients::browser::{Browser, BrowserTab};
use crate::clients::connection::ClientRotation;

/// Interval in which a desk without a session reads the caller and the directory again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// Interval in which a desk without a session looks for a new version or new nodes.
const VERSION_INTERVAL: Duration = Duration::from_secs(60);
/// Links that a person tries. A link is used up even if its response is lost.
const LINKS_MAX: usize = 5;
/// Pause before the next link. The first share of a run may not have added the agent yet.
const LINK_PAUSE: Duration = Duration::from_secs(2);
/// The name for the audit log.
const ACTOR: &str = "load";

/// The means with which one agent or supervisor signs in.
///
/// They use a link, because the desk needs a personal credential, and a cluster holds few keys.
pub struct StaffLogin {
    /// The agent's id, or the supervisor's name.
    pub(crate) name: String,
    pub(crate) browser: Arc<Browser>,
    /// The operator's connections, over which the link is made.
    pub(crate) operator: ClientRotation,
}

/// A desk that is signed in. Dropping it closes the page.
pub(super) struct StaffPage {
    pub browser: Arc<Browser>,
    pub nodes: ClientRotation,
    pub tasks: JoinSet<()>,
    /// True after a broken session. A working desk refreshes only then.
    pub needs_refresh: Arc<AtomicBool>,
    _tab: BrowserTab,
}

impl StaffLogin {
    /// Opens the desk with a new link, and keeps it fresh. `nodes` must lead through the browser.
    pub(super) async fn open_page(&self, nodes: ClientRotation) -> Result<StaffPage, Status> {
        let browser = &self.browser;
        let mut page = StaffPage {
            browser: browser.clone(),
            nodes,
            tasks: JoinSet::new(),
            needs_refresh: Arc::default(),
            _tab: browser.open_tab(),
        };

        fetch_patiently(browser, &page.nodes, || request_file("/desk")).await?;
        hosts::probe_nodes(browser, &mut page.tasks);
        fetch_patiently(browser, &page.nodes, || Request::get("/desk/session")).await?;
        self.sign_in(&page.nodes).await?;

        let mut request = api::GetDeskRequest::default();
        read_desk(&page.nodes, &mut request).await?;
        page.tasks.spawn(refresh_desk(
            browser.clone(),
            page.nodes.clone(),
            page.needs_refresh.clone(),
            request,
        ));
        if browser.kind == PageKind::Now {
            page.tasks.spawn(check_version(browser.clone()));
        }
        Ok(page)
    }

    async fn sign_in(&self, nodes: &ClientRotation) -> Result<(), Status> {
        for _ in 1..LINKS_MAX {
            match self.redeem_link(nodes).await {
                Err(status) if matches!(status.code(), Code::Unauthenticated | Code::NotFound) => {
                    tokio::time::sleep(LINK_PAUSE).await;
                }
                result => return result,
            }
        }
        self.redeem_link(nodes).await
    }

    async fn redeem_link(&self, nodes: &ClientRotation) -> Result<(), Status> {
        let role = if self.browser.kind == PageKind::Now {
            "supervisor"
        } else {
            "agent"
        };
        let request = api::CreateSignInLinkRequest {
            request_id: generate_request_id(),
            name: self.name.clone(),
            role: role.to_owned(),
            actor: ACTOR.to_owned(),
            ..Default::default()
        };
        let made = call!(
            &self.operator,
            AccountServiceClient::create_sign_in_link,
            request
        )
        .await?;
        let Some((_, token)) = made.link.split_once("#link=") else {
            return Err(Status::permission_denied(
                "only an operator sees a sign-in link",
            ));
        };

        let bearer = format!("Bearer {token}");
        let request = || Request::post("/desk/link").header(header::AUTHORIZATION, &bearer);
        fetch_patiently(&self.browser, nodes, request)
            .await
            .map(drop)
    }
}

async fn refresh_desk(
    browser: Arc<Browser>,
    nodes: ClientRotation,
    needs_refresh: Arc<AtomicBool>,
    mut request: api::GetDeskRequest,
) {
    let mut timer = start_timer(REFRESH_INTERVAL, browser.number);
    loop {
        timer.tick().await;
        if needs_refresh.swap(false, Ordering::Relaxed) || browser.kind == PageKind::Now {
            let read = read_desk(&nodes, &mut request).await;
            browser.site.check_call("a desk's refresh", read);
        }
    }
}

/// Makes the calls of `refreshDesk`. Leaves the request for the next refresh in `request`.
async fn read_desk(
    nodes: &ClientRotation,
    request: &mut api::GetDeskRequest,
) -> Result<(), Status> {
    let caller = call!(nodes, PageServiceClient::who_am_i, api::WhoAmIRequest {}).await?;
    request.agent_id = caller.agent_id;

    let options = api::GetFileOptionsRequest::default();
    let (_, desk) = tokio::try_join!(
        call!(nodes, FileServiceClient::get_file_options, options),
        call!(nodes, PageServiceClient::get_desk, request.clone()),
    )?;
    request.known = desk.digests;
    Ok(())
}

async fn check_version(browser: Arc<Browser>) {
    let mut timer = start_timer(VERSION_INTERVAL, browser.number);
    loop {
        timer.tick().await;
        hosts::check_nodes(&browser).await;
    }
}
