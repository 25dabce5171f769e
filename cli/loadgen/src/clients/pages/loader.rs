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
/// The other tags go on loading, and the connections stay open afterwards.
pub(super) async fn view_website(browser: &Arc<Browser>) -> Result<(), Status> {
    let (report, shown) = oneshot::channel();
    tokio::spawn(load_tags(browser.clone(), report));
    shown.await.unwrap_or(Ok(()))
}

async fn load_tags(browser: Arc<Browser>, report: oneshot::Sender<Result<(), Status>>) {
    // A script is fetched with credentials and a module without, so each needs a connection.
    // The chat's frame goes on with the first.
    let connect = |node| (node, [browser.find_channel(node), browser.connect(node)]);
    let connections = Vec::from_iter(browser.list_hosts().into_iter().map(connect));
    let tags = connections.iter();
    let mut tags: FuturesUnordered<_> = tags
        .map(|(node, channels)| load_tag(&browser, *node, channels.clone()))
        .collect();

    let mut shown = Ok(());
    while let Some(loaded) = tags.next().await {
        shown = loaded;
        if shown.is_ok() {
            break;
        }
    }
    // The page may have closed meanwhile.
    drop(report.send(shown));

    while tags.next().await.is_some() {}
    sleep(LINGER).await;
}

async fn load_tag(browser: &Browser, node: usize, channels: [Channel; 2]) -> Result<(), Status> {
    let [with_credentials, anonymous] = channels;

    let script = request_file("/widget.js").header("sec-fetch-site", "cross-site");
    let script = browser.fetch_over(with_credentials, node, script, String::new());
    script.await?;

    let settings = request_file(&browser.locate("/launcher"))
        .header("sec-fetch-site", "cross-site")
        .header(header::ORIGIN, WIDGET_ORIGIN);
    let settings = browser.fetch_over(anonymous, node, settings, String::new());
    settings.await.map(drop)
}
