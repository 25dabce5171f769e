//! The requests of a page that has a choice of nodes: `shared/nodes.js`.
//!
//! The pages ignore a node that fails these requests, and so do these functions.

use std::sync::Arc;

use futures::future::join_all;
use tokio::task::JoinSet;
use tonic::codegen::http::{HeaderMap, Request};

use crate::clients::browser::Browser;

/// The response header with which a node offers its new cookie to the others.
const TICKET_HEADER: &str = "meridian-ticket";
/// Probes of each node when a page starts: one finds the session, and two the nearest node.
const FIRST_PROBES: usize = 3;

/// Probes all nodes as a new page does, beside its other requests.
pub(super) fn probe_nodes(browser: &Arc<Browser>, tasks: &mut JoinSet<()>) {
    if !browser.site.has_choice {
        return;
    }

    let browser = browser.clone();
    tasks.spawn(async move {
        for _ in 0..FIRST_PROBES {
            let probes = browser.list_hosts().into_iter().map(|node| {
                browser.fetch_from(node, Request::get(browser.locate("/node")), String::new())
            });
            join_all(probes).await;
        }
    });
}

/// Asks the current node whether the list of nodes has changed.
pub(super) async fn check_nodes(browser: &Arc<Browser>) {
    if browser.site.has_choice {
        drop(browser.fetch(Request::get(browser.locate("/node"))).await);
    }
}

/// Gives the other nodes the cookie that a response of `issuer` has set, if any.
pub(crate) fn spread_cookie(browser: &Arc<Browser>, issuer: usize, response: &HeaderMap) {
    let Some(Ok(ticket)) = response.get(TICKET_HEADER).map(|value| value.to_str()) else {
        return;
    };

    for node in browser.list_hosts().into_iter().filter(|n| *n != issuer) {
        let browser = browser.clone();
        let ticket = ticket.to_owned();
        tokio::spawn(async move {
            let request = Request::post(browser.locate("/redeem"));
            drop(browser.fetch_from(node, request, ticket).await);
        });
    }
}
