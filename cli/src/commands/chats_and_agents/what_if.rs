//! `meridian agents what-if`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;

use crate::commands::Context;
use crate::completers;
use crate::error::CliError;
use crate::render::summarize_chat;

/// Arguments of `meridian agents what-if`.
#[derive(Debug, Args)]
pub struct WhatIfArgs {
    /// Agent id
    #[arg(add = completers::agent_ids())]
    agent_id: String,
    /// Assume that the agent also takes chats off shift
    #[arg(long)]
    overtime: bool,
}

/// Shows the chats that an agent would be offered after signing on.
pub(super) async fn show_what_if(context: &Context, args: WhatIfArgs) -> Result<(), CliError> {
    let agent = args.agent_id.clone();
    let request = api::WhatIfRequest {
        agent_id: args.agent_id,
        overtime: args.overtime,
    };
    let call = context.call(request, SupervisorServiceClient::what_if);
    let response = call.await?;

    context
        .output
        .print_document(&response, || render_what_if(&response, &agent))
}

fn render_what_if(response: &api::WhatIfResponse, agent: &str) -> String {
    let load = format!("{}/{}", response.load, response.capacity);
    let mut text = match response.offered.len() {
        0 => format!("agent {agent} would be offered nothing now\n"),
        n => format!("agent {agent} would be offered {n} now, and carry {load}\n"),
    };

    for chat in &response.offered {
        text += &format!("  {}\n", summarize_chat(chat));
    }
    for chat in &response.ineligible {
        let api::Candidate { reason, rule, .. } = chat.candidate.clone().unwrap_or_default();
        text += &format!("  not chat {}: {reason} ({rule})\n", chat.chat_id);
    }
    text
}
