//! A visitor of the widget: a first chat, a second one, and a sign-out.
//!
//! The load generator's page makes the calls, so they are those of the real widget.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use meridian_loadgen::clients::browser::{Browser, BrowserConnector, WIDGET, WIDGET_ORIGIN};
use meridian_loadgen::clients::calls::CallCounter;
use meridian_loadgen::clients::connection::{ClientRotation, Route, rotate_routes};
use meridian_loadgen::clients::pages::widget::{WidgetPage, WidgetReader};
use meridian_loadgen::clients::pages::{PageKind, PageSite};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::cluster::{BenchCluster, QUEUE};

/// The results of one visitor.
pub struct VisitResult {
    /// The time from the first message until the widget shows its chat, without a cookie.
    pub new_ms: f64,
    /// The same time with the cookie of a closed chat.
    pub returning_ms: f64,
    /// The calls that still showed a chat after the sign-out.
    pub leaks: usize,
}

/// Configures the widget, and waits until every node has it.
///
/// # Errors
/// The cluster rejects the configuration.
pub async fn add_widget(cluster: &BenchCluster) -> anyhow::Result<Arc<PageSite>> {
    let workspace = api::Workspace {
        name: "Benchmark".to_owned(),
        widgets: vec![api::Widget {
            id: WIDGET.to_owned(),
            origins: vec![WIDGET_ORIGIN.to_owned()],
            queues: vec![QUEUE.to_owned()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let configuration = api::Configuration {
        workspace: Some(workspace),
        ..Default::default()
    };
    cluster.put(configuration).await?;
    cluster.wait_indexed().await?;

    let connector: BrowserConnector = Arc::new(|uri, source| {
        let endpoint = Channel::builder(uri.parse().unwrap_or_default());
        endpoint.local_address(source).connect_lazy()
    });
    // The visitor signs out while the page is open, so its later calls may be rejected.
    Ok(PageSite::discover(connector, &cluster.uris()[0], WIDGET, drop).await?)
}

/// Plays visitor `number` at the URI `node`. The sign-out goes to `sign_out_node`.
///
/// # Errors
/// A call fails before the sign-out.
pub async fn play_visit(
    site: &Arc<PageSite>,
    number: usize,
    node: &str,
    sign_out_node: &str,
) -> anyhow::Result<VisitResult> {
    let endpoints = vec![(node.into(), CallCounter::default())];
    let browser = Browser::new(site.clone(), PageKind::Widget, endpoints, number as u64);
    let (mut page, mut nodes) = create_page(browser.clone());
    page.open();
    page.wait_loaded().await?;

    let (first, new_ms) = start_chat(&mut page).await?;
    let leave = api::LeaveChatRequest {
        request_id: format!("leave-{number}"),
        chat_id: first.clone(),
    };
    let left = nodes.call(leave, |channel, request| async move {
        VisitorServiceClient::new(channel).leave_chat(request).await
    });
    left.await?;

    let (second, returning_ms) = start_chat(&mut page).await?;
    let earlier = page.read_thread().await?.earlier_chats;
    let is_known = earlier.iter().any(|chat| chat.chat_id == first);
    ensure!(is_known, "the visitor was not recognised: {earlier:?}");
    ensure!(
        can_read(&mut nodes, &second).await,
        "the visitor cannot read their chat"
    );

    // Each copy keeps the revoked cookie, as a thief would.
    let (reader, _) = create_page(browser.copy_to(node));
    let (mut starter, _) = create_page(browser.copy_to(node));
    let (_page, mut stolen) = create_page(browser.copy_to(node));
    let (leaver, _) = create_page(browser.copy_to(sign_out_node));
    leaver.sign_out().await.context("the sign-out")?;

    let (thread, started) = tokio::join!(reader.read_thread(), start_chat(&mut starter));
    let leaks = [
        thread.is_ok_and(|thread| thread.chat.is_some() || !thread.earlier_chats.is_empty()),
        started.is_ok_and(|(chat, _)| chat == second),
        can_read(&mut stolen, &second).await,
    ];
    Ok(VisitResult {
        new_ms,
        returning_ms,
        leaks: leaks.into_iter().map(usize::from).sum(),
    })
}

fn create_page(browser: Arc<Browser>) -> (WidgetPage, ClientRotation) {
    let reader = WidgetReader {
        queue: QUEUE.to_owned(),
        languages: vec!["en".to_owned()],
        time_zone: "Asia/Tokyo".to_owned(),
    };
    let nodes = rotate_routes([Route::Browser(browser.clone())], &Arc::default());
    (WidgetPage::new(browser, nodes.clone(), reader), nodes)
}

/// Returns the id of a new chat, and the time of its start in ms.
async fn start_chat(page: &mut WidgetPage) -> anyhow::Result<(String, f64)> {
    let began = Instant::now();
    let started = page.start_chat("Where is my order?".to_owned()).await?;
    let chat = started.chat.context("the response has no chat")?;
    Ok((chat.chat_id, began.elapsed().as_secs_f64() * 1e3))
}

async fn can_read(nodes: &mut ClientRotation, chat: &str) -> bool {
    let request = api::ListEntriesRequest {
        chat_id: chat.to_owned(),
        ..Default::default()
    };
    let listed = nodes.call(request, |channel, request| async move {
        ConversationServiceClient::new(channel)
            .list_messages(request)
            .await
    });
    listed.await.is_ok()
}
