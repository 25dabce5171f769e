//! A large team with many open pages, beside which a sign-in or one more page must stay cheap.

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1 as pb;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::inbox_service_client::InboxServiceClient;
use tonic::Streaming;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::transport::Channel;
use tower::ServiceExt as _;

use crate::scripts::{OPERATOR_KEY, build_configuration, build_request};

const SUPERVISOR_KEY: &str = "mkey.supervisor.secret";
const AGENTS: u32 = 100;
/// The pages that are open before any count.
const NOW_PAGES: u32 = 10;

/// The team, and a supervisor's open pages.
pub struct StaffCrowd {
    channel: Channel,
    /// The token of the supervisor's session.
    session: String,
    now_pages: Vec<Streaming<pb::NowUpdate>>,
}

impl StaffCrowd {
    /// Adds the agents, and opens the first pages.
    pub async fn gather(channel: Channel) -> anyhow::Result<Self> {
        let model = build_configuration().agents.remove(0);
        let agents = (0..AGENTS).map(|number| pb::Agent {
            id: format!("agent-{number}"),
            ..model.clone()
        });
        let apply = pb::ApplyConfigurationRequest {
            request_id: "hire".into(),
            put: Some(pb::Configuration {
                agents: agents.collect(),
                ..Default::default()
            }),
            ..Default::default()
        };
        AdminServiceClient::new(channel.clone())
            .apply_configuration(build_request(apply, OPERATOR_KEY))
            .await?;

        let mut crowd = Self {
            session: sign_in(&channel, SUPERVISOR_KEY).await?,
            channel,
            now_pages: Vec::new(),
        };
        crowd.open_now_pages(NOW_PAGES).await?;
        Ok(crowd)
    }

    /// Signs in a person who has none of the open pages.
    pub async fn sign_in_operator(&self, times: u32) -> anyhow::Result<()> {
        for _ in 0..times {
            sign_in(&self.channel, OPERATOR_KEY).await?;
        }
        Ok(())
    }

    /// Opens more of the supervisor's Now pages, and reads their first updates.
    pub async fn open_now_pages(&mut self, count: u32) -> anyhow::Result<()> {
        let mut inbox = InboxServiceClient::new(self.channel.clone());

        for _ in 0..count {
            let request = build_request(pb::WatchNowRequest::default(), &self.session);
            let mut updates = inbox.watch_now(request).await?.into_inner();
            let first = updates.message().await?.context("a stream has ended")?;
            ensure!(first.agents.len() > AGENTS as usize, "the team is missing");
            self.now_pages.push(updates);
        }
        Ok(())
    }
}

/// Exchanges an API key for the token of a desk's session.
async fn sign_in(channel: &Channel, key: &str) -> anyhow::Result<String> {
    let request = http::Request::post("/desk/sign-in")
        .header("sec-fetch-site", "same-origin")
        .header("authorization", format!("Bearer {key}"))
        .body(Body::empty())?;
    let response = channel.clone().oneshot(request).await?;

    let cookie = response.headers().get("set-cookie");
    let cookie = cookie.with_context(|| format!("the sign-in failed: {}", response.status()))?;
    let token = cookie.to_str()?.split(['=', ';']).nth(1);
    Ok(token.context("the cookie is empty")?.to_owned())
}
