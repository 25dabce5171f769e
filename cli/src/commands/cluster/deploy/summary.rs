//! The result of `meridian deploy`: links, the embed snippet and the next steps.

use std::fmt::Write as _;

use serde::Serialize;

use super::node_env::{BACKUP_TO, LOCAL_BACKUPS, PUBLIC_URL};
use super::record::{Deployment, DeploymentRecord, format_endpoints};
use super::team::{DeskAccess, LINK_MINUTES};
use crate::snippet::format_snippet;

/// The addresses of a running deployment.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DeploySummary {
    nodes: Vec<String>,
    /// The value of `MERIDIAN_ENDPOINTS` for a program.
    endpoints: String,
    /// The file that clients must trust; `None` if the servers have public certificates.
    ca: Option<String>,
    user: String,
    /// `None` if an earlier run has printed the link, or if there is an identity provider.
    sign_in_link: Option<String>,
    #[serde(skip)]
    has_provider: bool,
    /// `None` if the configuration has no widget.
    chat_page: Option<String>,
    snippet: Option<String>,
    #[serde(skip)]
    shared_name_advice: Option<String>,
    backups: Option<String>,
    directory: String,
}

impl DeploySummary {
    /// Describes a deployment with this widget and this way in to the desk.
    pub fn new(deployment: &Deployment, widget: Option<&str>, access: &DeskAccess) -> Self {
        let record = &deployment.record;
        let hosts = record.list_hosts().into_iter();
        let nodes: Vec<_> = hosts.map(|host| format!("https://{host}")).collect();
        let first = nodes.first().cloned().unwrap_or_default();
        let sign_in_link = match access {
            DeskAccess::Link(token) => Some(format!("{first}/desk#link={token}")),
            DeskAccess::PrintedBefore | DeskAccess::Provider => None,
        };

        let ca = deployment.certificate_path("ca.pem");

        Self {
            endpoints: format_endpoints(&record.list_hosts()).join(","),
            ca: record.is_private().then(|| ca.display().to_string()),
            user: record.user.clone(),
            sign_in_link,
            has_provider: matches!(access, DeskAccess::Provider)
                || record.find_setting("MERIDIAN_OIDC_ISSUER").is_some(),
            chat_page: widget.map(|widget| format!("{first}/embed/{widget}")),
            snippet: widget.map(|widget| format_snippet(&nodes, widget)),
            shared_name_advice: advise_shared_name(record),
            backups: record.find_setting(BACKUP_TO).map(str::to_owned),
            directory: deployment.path.display().to_string(),
            nodes,
        }
    }

    /// Renders the summary for a terminal.
    pub fn render_text(&self) -> String {
        let mut text = format!("\nMeridian runs at {}.\n\n", self.nodes.join(", "));

        // Writing to a String cannot fail.
        if let Some(ca) = &self.ca {
            let _ = writeln!(
                text,
                "Its certificates come from its own CA. Import this file into your browser, and\n\
                 give it to programs as MERIDIAN_CA:\n  {ca}\n"
            );
        }
        let _ = match &self.sign_in_link {
            Some(link) => writeln!(
                text,
                "Sign in as {}, and give your team access under People. Keep this link secret:\n\
                 it has an operator's rights, and works once, within {LINK_MINUTES} minutes.\n  {link}\n\
                 `meridian deploy --new-link` prints another.\n",
                self.user
            ),
            None if self.has_provider => writeln!(
                text,
                "The desk is at /desk. It takes no links: sign in through your identity provider.\n"
            ),
            None => writeln!(
                text,
                "The desk is at /desk. `meridian deploy --new-link` prints a new sign-in link.\n"
            ),
        };
        if let (Some(snippet), Some(page)) = (&self.snippet, &self.chat_page) {
            let snippet = snippet.replace('\n', "\n  ");
            let _ = writeln!(text, "Add this to your website's pages:\n  {snippet}\n");
            let _ = writeln!(text, "Or try the chat now:\n  {page}\n");
        } else {
            let _ = writeln!(
                text,
                "No website shows a chat; `meridian deploy --website ORIGIN` adds one.\n\
                 To route a helpdesk's tickets, follow docs/start/routing-only.md. Its backend needs:\n  \
                 MERIDIAN_ENDPOINTS={}\n",
                self.endpoints
            );
        }

        if let Some(advice) = &self.shared_name_advice {
            let _ = writeln!(text, "{advice}\n");
        }

        let directory = &self.directory;
        let _ = match self.backups.as_deref() {
            Some(LOCAL_BACKUPS) => writeln!(
                text,
                "Backups go to {LOCAL_BACKUPS}, and are lost with the server's disk.\n\
                 Send them elsewhere with:\n  \
                 meridian deploy --backup-to s3://BUCKET/PREFIX\n\
                 Keep a safe copy of {directory}:\n\
                 it has the CA, and the only key that opens the backups."
            ),
            Some(store) => writeln!(
                text,
                "Backups go to {store}. Keep a safe copy of {directory}:\n\
                 it has the CA, and the only key that opens the backups."
            ),
            None => writeln!(
                text,
                "There are no backups yet. Schedule them with:\n  \
                 meridian deploy --backup-to s3://BUCKET/PREFIX\n\
                 Keep a safe copy of {directory}: it has the CA."
            ),
        };
        text
    }
}

/// Returns the steps to a name that several servers share, unless they have one. A cluster without
/// a website needs none, and `meridian doctor` asks for it once emails or messengers use it.
pub(super) fn advise_shared_name(record: &DeploymentRecord) -> Option<String> {
    let hosts = record.list_hosts();
    let is_shared = record.find_setting(PUBLIC_URL).is_some_and(|url| {
        let host = url.trim_start_matches("https://").trim_end_matches('/');
        !hosts.iter().any(|own| own.eq_ignore_ascii_case(host))
    });

    (hosts.len() > 1 && !is_shared && !record.websites.is_empty()).then(|| {
        format!(
            "Links in emails and messengers' webhooks name one server, and fail while it is down.\n\
             Add a DNS name with the addresses of all {} servers, and then run:\n  \
             meridian deploy --set {PUBLIC_URL}=https://NAME",
            hosts.len()
        )
    })
}
