//! A page view of a website that embeds the widget: `widget.js`.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tonic::Status;
use tonic::codegen::http::header;
use tonic::transport::Channel;

use super::request_file;
use crate::clients::browser::{Browser, WIDGET_ORIGIN};

/// Time for which a browser keeps an unused connection. A node closes it first.
const LINGER: Duration = Duration::from_secs(60);

/// Loads the website's tag of each node, and returns once the first has drawn the button.
///
/// The browser's cache is empty. The other tags go on loading, and it closes no connection itself.
pub(super) async fn view_website(browser: &Arc<Browser>) -> Result<(), Status> {
    let (report, shown) = oneshot::channel();
    tokio::spawn(load_tags(browser.clone(), report));
    shown.await.unwrap_or(Ok(()))
}

async fn load_tags(browser: Arc<Browser>, report: oneshot::Sender<Result<(), Status>>) {
    // The chat's frame goes on with the connection of its tag.
    let connect = |node| (node, browser.find_channel(node));
    let mut connections = Vec::from_iter(browser.list_hosts().into_iter().map(connect));
    let mut tags: FuturesUnordered<_> = connections
        .iter()
        .map(|(node, channel)| tokio::spawn(load_tag(browser.clone(), *node, channel.clone())))
        .collect();

    // The real loader also asks the next node if one falls silent between its tag and its settings.
    let mut shown = Ok(());
    while let Some(Ok(loaded)) = tags.next().await {
        shown = match loaded {
            Ok(node) => {
                // A script is fetched with credentials and a module without, so it connects anew.
                let anonymous = browser.connect(node);
                connections.push((node, anonymous.clone()));
                load_settings(&browser, node, anonymous).await
            }
            Err(status) => Err(status),
        };
        if shown.is_ok() {
            break;
        }
    }
    // The page may have closed meanwhile.
    drop(report.send(shown));

    sleep(LINGER).await;
    drop(connections);
}

/// Loads the script of a node's tag, and returns that node.
async fn load_tag(browser: Arc<Browser>, node: usize, channel: Channel) -> Result<usize, Status> {
    let script = request_file("/widget.js").header("sec-fetch-site", "cross-site");
    let script = browser.fetch_over(channel, node, script, String::new());
    script.await.map(|_| node)
}

async fn load_settings(browser: &Browser, node: usize, channel: Channel) -> Result<(), Status> {
    let settings = request_file(&browser.locate("/launcher"))
        .header("sec-fetch-site", "cross-site")
        .header(header::ORIGIN, WIDGET_ORIGIN);
    let settings = browser.fetch_over(channel, node, settings, String::new());
    settings.await.map(drop)
}
