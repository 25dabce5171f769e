//! Serves the control page, its status and its actions.
//!
//! The status holds the keys of all pages, so it needs the operator's key, as the actions do.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Html;
use axum::{Router, routing};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::sync::{mpsc, oneshot, watch};

use super::rota::NEWCOMER;
use super::{OFFICES, RegionsStatus};
use crate::commands::testing::trial::TrialAddresses;

/// The path of the page on the example website.
pub const CONTROLS_PATH: &str = "/try";

/// Lists files below a folder, each with its content.
macro_rules! embed_files {
    ($folder:literal: $($name:literal),* $(,)?) => {
        &[$(($name, include_bytes!(concat!($folder, $name)))),*]
    };
}

/// The bundle of `page/`, with the parts of the desk that it uses. It must load without any node.
const FILES: &[(&str, &[u8])] = embed_files!("../../../../../bundle/":
    "main.css",
    "main.js",
    "vendor/inter-latin-ext-wght-normal.woff2",
    "vendor/inter-latin-wght-normal.woff2",
);

/// An action of the page.
#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "camelCase")]
pub(super) enum ControlAction {
    /// Kills a region's node.
    Stop { region: String },
    /// Starts a region's node, unless it runs.
    Start { region: String },
    /// Brings the newcomer's hand-over forward.
    EndShift,
    /// Puts the newcomer back on shift.
    RestoreShift,
}

/// An action, and the channel for its result.
pub(super) struct ControlRequest {
    pub action: ControlAction,
    pub reply: oneshot::Sender<Result<(), String>>,
}

/// The state of the handlers.
struct ControlSite {
    addresses: Value,
    authorization: String,
    status: watch::Receiver<RegionsStatus>,
    requests: mpsc::Sender<ControlRequest>,
}

type ControlResult<T> = Result<T, (StatusCode, String)>;

impl ControlSite {
    fn check_key(&self, headers: &HeaderMap) -> ControlResult<()> {
        let given = headers.get(header::AUTHORIZATION);
        // Comparing digests takes a time that reveals nothing of the key.
        let expected = Sha256::digest(self.authorization.as_bytes());
        if given.is_some_and(|given| Sha256::digest(given.as_bytes()) == expected) {
            return Ok(());
        }

        let cure = "open the whole address from your terminal, with its key";
        Err((StatusCode::UNAUTHORIZED, cure.to_owned()))
    }

    fn format_status(&self) -> String {
        let RegionsStatus { phases, rota } = *self.status.borrow();
        let regions = OFFICES.iter().zip(phases);
        let regions: Vec<_> = regions
            .map(|(office, phase)| json!({ "id": office.id, "phase": phase }))
            .collect();

        let status = json!({
            "addresses": self.addresses,
            "regions": regions,
            "agentId": NEWCOMER,
            "office": OFFICES[rota.office].id,
            "nextOffice": OFFICES[rota.next_office()].id,
            "isBroughtForward": rota.early_end.is_some(),
        });
        status.to_string()
    }
}

pub(super) fn build_routes(
    addresses: &TrialAddresses,
    status: watch::Receiver<RegionsStatus>,
    requests: mpsc::Sender<ControlRequest>,
) -> Router {
    let site = Arc::new(ControlSite {
        addresses: json!(addresses),
        authorization: format!("Bearer {}", addresses.token),
        status,
        requests,
    });
    let mut routes: Router = Router::new()
        .route(
            CONTROLS_PATH,
            routing::get(Html(include_str!("page/index.html"))),
        )
        .route(
            &format!("{CONTROLS_PATH}/status"),
            routing::get(show_status).post(request_action),
        )
        .with_state(site);

    for &(name, content) in FILES {
        let response = ([(header::CONTENT_TYPE, find_content_type(name))], content);
        routes = routes.route(&format!("{CONTROLS_PATH}/{name}"), routing::get(response));
    }
    routes
}

fn find_content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("css") => "text/css",
        Some("woff2") => "font/woff2",
        _ => "text/javascript",
    }
}

async fn show_status(
    State(site): State<Arc<ControlSite>>,
    headers: HeaderMap,
) -> ControlResult<String> {
    site.check_key(&headers)?;
    Ok(site.format_status())
}

async fn request_action(
    State(site): State<Arc<ControlSite>>,
    headers: HeaderMap,
    body: String,
) -> ControlResult<String> {
    site.check_key(&headers)?;
    let action = serde_json::from_str::<ControlAction>(&body);
    let action = action.map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;

    // A request that is not delivered drops its channel, which ends the wait below.
    let (reply, replied) = oneshot::channel();
    let _ = site.requests.send(ControlRequest { action, reply }).await;
    let result = replied
        .await
        .unwrap_or_else(|_| Err("the trial is stopping".to_owned()));

    result.map_err(|problem| (StatusCode::CONFLICT, problem))?;
    Ok(site.format_status())
}
