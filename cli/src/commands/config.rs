//! `meridian config`.

use std::cell::Cell;

use clap::{Args, Subcommand};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;

use super::confirm::confirm;
use super::{Context, watch, pagination, new_request_id};
use crate::args::{ActorArgs, ConsistencyArgs, WatchArgs};
use crate::client::MESSAGE_BYTES_MAX;
use crate::error::CliError;
use crate::completers;
use crate::view::{Changes, Version};
use crate::config_file::{Kind, World};

/// The configuration, in force and in former versions.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print it, or a part, as the file `meridian apply` reads
    #[command(after_help = "To change one agent:\n  \
        meridian config show agent ana > ana.yaml           # then edit it\n  \
        meridian apply -f ana.yaml\n\n\
        To go back to a former version:\n  \
        meridian config show --version 7 > former.yaml\n  \
        meridian apply -f former.yaml --prune --dry-run     # what would change\n  \
        meridian apply -f former.yaml --prune")]
    Show(Show),
    /// List its versions, the newest first: who changed what and when
    History(History),
    /// Take regions, schedules, queues or agents out of it
    Delete(Delete),
}

/// What to print.
#[derive(Debug, Args)]
pub struct Show {
    /// Only objects of this kind
    #[arg(value_enum)]
    kind: Option<Kind>,
    /// Only this one
    #[arg(add = completers::object_ids())]
    id: Option<String>,
    /// A former version, as `config history` numbers them; without it the one in force
    #[arg(long)]
    version: Option<u64>,
    #[command(flatten)]
    read: ConsistencyArgs,
}

/// What to list.
#[derive(Debug, Args)]
pub struct History {
    /// At most so many versions
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    read: ConsistencyArgs,
}

/// What to take out.
#[derive(Debug, Args)]
pub struct Delete {
    /// What they are
    #[arg(value_enum)]
    kind: Kind,
    /// Their ids
    #[arg(value_name = "ID", required = true, add = completers::object_ids())]
    ids: Vec<String>,
    /// Show what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs it.
///
/// # Errors
/// When the cluster cannot be asked or refuses.
pub async fn run(context: &Context, command: ConfigCommand) -> Result<(), CliError> {
    match command {
        ConfigCommand::Show(show) => {
            let whole = read_version(context, show.read, show.version).await?.0;
            let world = World::from(match show.kind {
                Some(kind) => part(whole, kind, show.id.as_deref())?,
                None => whole,
            });
            let text = crate::output::yaml(&world)?;
            context.output.document(&world, || text)
        }
        ConfigCommand::History(ask) if ask.watch.watch => {
            let history = async || history(context, ask.limit, ask.read).await;
            watch::poll_list(context, history).await
        }
        ConfigCommand::History(ask) => {
            let versions = history(context, ask.limit, ask.read).await?;
            context.output.list(&versions)
        }
        ConfigCommand::Delete(ask) => delete(context, ask).await,
    }
}

/// The newest versions, at most so many.
pub(super) async fn history(
    context: &Context,
    limit: u32,
    read: ConsistencyArgs,
) -> Result<Vec<Version>, CliError> {
    let request = api::ListConfigurationVersionsRequest {
        consistency: read.consistency(),
        page_size: limit,
        ..Default::default()
    };
    let call = context.cluster.call(request, async |channel, request| {
        let client = AdminServiceClient::new(channel);
        client
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .list_configuration_versions(request)
            .await
    });
    let versions = call.await?.value.versions;
    Ok(versions.into_iter().map(Version::from).collect())
}

/// What there is of a kind, or the one of this id.
fn part(
    whole: api::Configuration,
    kind: Kind,
    id: Option<&str>,
) -> Result<api::Configuration, CliError> {
    let wanted = |own: &str| id.is_none_or(|id| id == own);
    let mut part = api::Configuration::default();
    let found = match kind {
        Kind::Region => {
            part.regions = whole.regions;
            part.regions.retain(|o| wanted(&o.id));
            part.regions.len()
        }
        Kind::Schedule => {
            part.schedules = whole.schedules;
            part.schedules.retain(|o| wanted(&o.id));
            part.schedules.len()
        }
        Kind::Queue => {
            part.queues = whole.queues;
            part.queues.retain(|o| wanted(&o.id));
            part.queues.len()
        }
        Kind::Agent => {
            part.agents = whole.agents;
            part.agents.retain(|o| wanted(&o.id));
            part.agents.len()
        }
    };
    match (found, id) {
        (0, Some(id)) => {
            let kind = kind.word();
            Err(CliError::NotFound(format!(
                "there is no {kind} '{id}'; `meridian config show {kind}` prints those there are"
            )))
        }
        _ => Ok(part),
    }
}

async fn delete(context: &Context, ask: Delete) -> Result<(), CliError> {
    if !ask.dry_run {
        let question = format!("Remove {} {}?", ask.kind.word(), ask.ids.join(", "));
        confirm(&question, ask.yes)?;
    }
    let mut request = api::ApplyRequest {
        request_id: new_request_id(),
        actor: ask.actor.name,
        dry_run: ask.dry_run,
        ..Default::default()
    };
    match ask.kind {
        Kind::Region => request.remove_regions = ask.ids,
        Kind::Schedule => request.remove_schedules = ask.ids,
        Kind::Queue => request.remove_queues = ask.ids,
        Kind::Agent => request.remove_agents = ask.ids,
    }
    let call = context.cluster.call(request, async |channel, request| {
        AdminServiceClient::new(channel).apply(request).await
    });
    let changes = Changes::new(ask.dry_run, call.await?.value);
    let output = &context.output;
    match output.only_ids() {
        true => Ok(()),
        false => output.document(&changes, || changes.diff(output.paint)),
    }
}

/// The configuration in force.
///
/// # Errors
/// When the cluster cannot be asked or refuses.
pub async fn get(context: &Context, read: ConsistencyArgs) -> Result<api::Configuration, CliError> {
    Ok(read_version(context, read, None).await?.0)
}

/// The configuration in force, and its version.
///
/// # Errors
/// When the cluster cannot be asked or refuses.
pub(super) async fn in_force(context: &Context) -> Result<(api::Configuration, u64), CliError> {
    read_version(context, ConsistencyArgs { fresh: true }, None).await
}

/// The configuration, page by page, however large it is: every page is of the version that the first one was.
async fn read_version(
    context: &Context,
    read: ConsistencyArgs,
    version: Option<u64>,
) -> Result<(api::Configuration, u64), CliError> {
    let version = Cell::new(version);
    let parts = pagination::fetch_all_pages(async |page_token: String| {
        let request = api::GetConfigurationRequest {
            consistency: read.consistency(),
            page_size: pagination::PAGE_SIZE,
            page_token,
            version: version.get(),
        };
        let call = context.cluster.call(request, async |channel, request| {
            let client = AdminServiceClient::new(channel);
            client
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .get_configuration(request)
                .await
        });
        let page = call.await?.value;
        version.set(Some(page.version));
        Ok((Vec::from_iter(page.configuration), page.next_page_token))
    });
    let mut whole = api::Configuration::default();
    for part in parts.await? {
        whole.workspace = part.workspace.or(whole.workspace);
        whole.regions.extend(part.regions);
        whole.schedules.extend(part.schedules);
        whole.queues.extend(part.queues);
        whole.agents.extend(part.agents);
    }
    Ok((whole, version.get().unwrap_or_default()))
}
