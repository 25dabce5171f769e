//! A new node asks to be taken in.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::{JoinRequest, Member};
use tokio::time::{sleep, timeout};
use tonic::Request;
use tonic::transport::Channel;

use super::LOOK_EVERY;
use super::settings::Invitation;
use crate::dial::Dial;
use crate::driver::Driver;
use crate::raft;
use crate::secure::Complaints;
use crate::settings::Settings;

/// How long one node is waited for.
const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

/// Whom a node asks to take it in, and what it tells them.
pub struct Ask {
    /// Where they listen for clients.
    nodes: Vec<(String, Channel)>,
    invitation: Option<Invitation>,
    /// Itself.
    member: Member,
    /// Name of the cluster that it was started for.
    cluster_id: String,
    /// What is said of those who cannot be talked to.
    hint: &'static str,
}

impl Ask {
    /// What the settings say; `None` where they name nobody.
    ///
    /// # Errors
    /// Which of them cannot be, and what can.
    pub fn new(
        settings: &Settings,
        peer_listen: SocketAddr,
        dial: &Dial,
    ) -> Result<Option<Self>, String> {
        let joining = &settings.joining;
        if joining.join.is_empty() {
            return Ok(None);
        }
        let peer_address = match &joining.peer_address {
            Some(address) => address.clone(),
            None if peer_listen.ip().is_unspecified() => {
                return Err(format!(
                    "--peer-address: say where the other nodes reach this one, since --peer-listen {peer_listen} does not"
                ));
            }
            None => peer_listen.to_string(),
        };
        let way = |address: &String| {
            let way = dial.client(address);
            way.map(|way| (address.clone(), way))
                .map_err(|why| format!("--join: {address} {why}"))
        };
        Ok(Some(Self {
            nodes: joining.join.iter().map(way).collect::<Result<_, _>>()?,
            invitation: joining.join_token.clone(),
            member: Member {
                node_id: settings.node_id,
                region_id: settings.region.clone(),
                peer_address,
                ..Default::default()
            },
            cluster_id: settings.cluster.clone(),
            hint: match settings.cert {
                Some(_) => "",
                None => " (where the cluster has TLS, this node needs --ca, --cert and --key, too)",
            },
        }))
    }

    /// Asks one after another until this node is a member for certain, and tells what it waits for until it has a vote. Ends when
    /// the node stops.
    pub async fn follow(self, driver: Arc<Driver>) {
        tokio::select! {
            () = self.come_in(&driver) => {}
            () = driver.stopped() => {}
        }
    }

    async fn come_in(&self, driver: &Driver) {
        let Ok(group) = driver.group() else { return };
        let (mut status, told) = (group.watch(), Complaints::default());
        for (address, way) in self.nodes.iter().cycle() {
            // It hears of it before a majority does: where the leader falls then, the next one does not know of this node.
            if status.borrow().belongs() {
                break;
            }
            let asked = timeout(ANSWERS_WITHIN, self.ask(way, driver.wall_clock()));
            match asked
                .await
                .unwrap_or_else(|_| Err("it does not answer".to_owned()))
            {
                Ok(()) if told.is_news(String::new()) => {
                    tracing::info!(address, "this node is taken in, and is brought up to date");
                }
                Err(why) if told.is_news(format!("{address} {why}")) => {
                    tracing::warn!(address, why, "this node is not taken in yet");
                }
                _ => {}
            }
            let belongs = status.wait_for(raft::Status::belongs);
            drop(timeout(LOOK_EVERY, belongs).await);
        }
        // By then it has heard whether it is invited to vote.
        drop(driver.readiness().wait_for(|ready| *ready).await);
        let (id, mut told) = (driver.node_id(), String::new());
        loop {
            let invited = driver.state().meta().invited.contains_key(&id);
            if group.status().votes(id) {
                break;
            }
            if !invited {
                return tracing::info!(
                    "this node follows without a vote, and is not invited to one"
                );
            }
            match driver.fetch_promotion_blocker(id).await {
                Ok(why) if !why.is_empty() && why != told => {
                    tracing::info!(why, "this node has no vote yet");
                    told = why;
                }
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "nobody says what this node waits for"),
            }
            sleep(LOOK_EVERY).await;
        }
        if !told.is_empty() {
            tracing::info!("this node has a vote");
        }
    }

    async fn ask(&self, way: &Channel, clock_ms: i64) -> Result<(), String> {
        let mut request = Request::new(JoinRequest {
            member: Some(self.member.clone()),
            clock_ms,
            cluster_id: self.cluster_id.clone(),
        });
        if let Some(Invitation(shown)) = &self.invitation {
            request
                .metadata_mut()
                .insert("authorization", shown.clone());
        }
        let answer = AdminServiceClient::new(way.clone()).join(request).await;
        answer.map(drop).map_err(|status| {
            // What a node sends has no source; what has one broke on the way.
            let broken = std::error::Error::source(&status).is_some();
            let hint = if broken { self.hint } else { "" };
            format!("{}{hint}", status.message())
        })
    }
}
