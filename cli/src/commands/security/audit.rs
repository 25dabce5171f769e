//! `meridian audit`: lists and verifies the audit log.
//!
//! The log is kept forever, so each command holds only one page of it.

use std::cell::Cell;

use clap::{Args, Subcommand};
use meridian_core::model::audit::{AuditChain, AuditEntry};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::time::ToMillis as _;
use meridian_time::UtcTime;
use serde::Serialize;

use crate::args::WatchArgs;
use crate::commands::{Context, pagination, watch};
use crate::error::CliError;
use crate::output::{PagePlace, pluralize};
use crate::render::format_hex;

const AFTER_HELP: &str = "\
Each record has a digest over its content and the previous record. Store the last digest that \
`verify` prints outside the cluster. Later, check that no record up to it has changed:
  meridian audit verify --checkpoint 1203:9f86d081884c7d65...";

/// Subcommands of `meridian audit`.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub enum AuditCommand {
    /// List operator and supervisor actions, oldest first; export them with -o json
    List(ListAuditArgs),
    /// Verify the hash chain of the audit log
    Verify(VerifyAuditArgs),
}

/// Arguments of `meridian audit list`.
#[derive(Debug, Args)]
pub struct ListAuditArgs {
    /// Number of the first record to list
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    from: u64,
    #[command(flatten)]
    watch: WatchArgs,
}

/// Arguments of `meridian audit verify`.
#[derive(Debug, Args)]
pub struct VerifyAuditArgs {
    /// Record number and digest saved from an earlier run
    #[arg(long, value_name = "NUMBER:DIGEST", value_parser = parse_checkpoint)]
    checkpoint: Option<(u64, String)>,
}

fn parse_checkpoint(text: &str) -> Result<(u64, String), String> {
    let parts = text.split_once(':');
    let parts = parts.and_then(|(number, digest)| Some((number.parse().ok()?, digest)));
    let parts = parts.filter(|(_, digest)| digest.len() >= 8);
    let parts = parts.filter(|(_, digest)| digest.bytes().all(|byte| byte.is_ascii_hexdigit()));
    parts
        .map(|(number, digest): (u64, &str)| (number, digest.to_ascii_lowercase()))
        .ok_or_else(|| {
            format!("'{text}' is not NUMBER:DIGEST with at least 8 hex digits, as `audit verify` prints it")
        })
}

/// The result of a successful verification.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AuditVerification {
    records: u64,
    /// In hexadecimal, as `--checkpoint` takes it.
    last_digest: String,
}

/// Runs the command.
///
/// # Errors
/// Fails if a request fails or the hash chain is broken.
pub async fn run(context: &Context, command: &AuditCommand) -> Result<(), CliError> {
    match command {
        AuditCommand::List(list) if list.watch.watch => watch_records(context, list.from).await,
        AuditCommand::List(list) => {
            let output = &context.output;
            visit_pages(context, list.from, |page, place| {
                output.print_page(&page.records, place)
            })
            .await
        }
        AuditCommand::Verify(verify) => verify_log(context, verify.checkpoint.as_ref()).await,
    }
}

async fn watch_records(context: &Context, from: u64) -> Result<(), CliError> {
    let next = Cell::new(from);

    watch::poll_new_rows(context, async || {
        let records = fetch_page(context, next.get()).await?.records;
        next.set(records.last().map_or(next.get(), |last| last.number + 1));
        Ok(records)
    })
    .await
}

async fn verify_log(context: &Context, checkpoint: Option<&(u64, String)>) -> Result<(), CliError> {
    let mut chain = AuditChain::default();
    visit_pages(context, 1, |page, place| {
        extend_chain(&mut chain, &page.records, checkpoint).map_err(CliError::Failed)?;
        if place.is_last {
            check_end(&chain, &page.last_digest, checkpoint).map_err(CliError::Failed)?;
        }
        Ok(())
    })
    .await?;

    let verified = AuditVerification {
        records: chain.records,
        last_digest: format_hex(last_digest(&chain)),
    };
    let describe = || match chain.records {
        0 => "There are no records yet.\n".to_owned(),
        count => format!(
            "{}, none changed. Store this outside the cluster: {count}:{}\n",
            pluralize(count as usize, "record"),
            verified.last_digest
        ),
    };
    context.output.print_document(&verified, describe)
}

/// Fetches the last `count` records, with free-text reasons removed.
pub(crate) async fn fetch_latest_redacted(
    context: &Context,
    count: u64,
) -> Result<Vec<api::AuditRecord>, CliError> {
    // The page is empty, but the response has the number of the last record.
    let last = fetch_page(context, u64::MAX).await?.last_number;
    let mut latest = Vec::new();
    visit_pages(context, last.saturating_sub(count) + 1, |page, _| {
        latest.extend(page.records);
        Ok(())
    })
    .await?;

    for record in &mut latest {
        // A reason follows the action after ": ". Configuration changes have none.
        if !record.action.starts_with("configuration ") {
            let done = record.action.split(": ").next();
            record.action = done.unwrap_or_default().to_owned();
        }
    }
    Ok(latest)
}

async fn fetch_page(
    context: &Context,
    from_number: u64,
) -> Result<api::ListAuditRecordsResponse, CliError> {
    let request = api::ListAuditRecordsRequest {
        from_number,
        page_size: pagination::PAGE_SIZE,
    };
    let answer = context.call(request, AccessServiceClient::list_audit_records);
    answer.await
}

/// Passes each page to `each`, from the record `from` to the end of the log.
async fn visit_pages(
    context: &Context,
    from: u64,
    mut each: impl FnMut(api::ListAuditRecordsResponse, PagePlace) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let mut next = Some(from);
    while let Some(from_number) = next {
        let page = fetch_page(context, from_number).await?;
        let reached = page.records.last().map(|record| record.number);
        next = reached.filter(|n| *n < page.last_number).map(|n| n + 1);

        let place = PagePlace {
            is_first: from_number == from,
            is_last: next.is_none(),
        };
        each(page, place)?;
    }
    Ok(())
}

/// Verifies that `records` continue a chain, and moves its head to the last of them.
fn extend_chain(
    chain: &mut AuditChain,
    records: &[api::AuditRecord],
    checkpoint: Option<&(u64, String)>,
) -> Result<(), String> {
    for record in records {
        let number = chain.records + 1;
        if record.number != number {
            return Err(format!("record {number} is missing"));
        }

        let entry = AuditEntry {
            number,
            index: record.log_index,
            at: UtcTime::from_millis(record.created_at.to_millis()),
            actor: record.actor.as_str().into(),
            what: record.action.clone(),
            digest: chain.digest,
        };
        let digest = entry.digest_after(&chain.digest);
        if digest[..] != record.digest[..] {
            return Err(format!("record {number}, or one before it, was changed"));
        }

        let noted = checkpoint.filter(|(noted, _)| *noted == number);
        if noted.is_some_and(|(_, noted)| !format_hex(&digest).starts_with(noted.as_str())) {
            return Err(format!(
                "the digest of record {number} does not match --checkpoint"
            ));
        }
        (chain.records, chain.digest) = (number, digest);
    }
    Ok(())
}

/// Checks that a verified chain includes the checkpoint, and ends where the cluster's state does.
fn check_end(
    chain: &AuditChain,
    state_digest: &[u8],
    checkpoint: Option<&(u64, String)>,
) -> Result<(), String> {
    if let Some((number, _)) = checkpoint.filter(|(number, _)| *number > chain.records) {
        return Err(format!(
            "record {number} from --checkpoint no longer exists"
        ));
    }
    if last_digest(chain) != state_digest {
        let problem = "records are missing: the last digest does not match the cluster state";
        return Err(problem.to_owned());
    }
    Ok(())
}

/// Returns the digest of a chain's last record, which is empty if there is none.
fn last_digest(chain: &AuditChain) -> &[u8] {
    match chain.records {
        0 => &[],
        _ => &chain.digest,
    }
}

#[cfg(test)]
mod tests {
    use meridian_core::model::access::Digest;
    use meridian_proto::time::to_timestamp;

    use super::*;

    fn chain() -> Vec<api::AuditRecord> {
        let mut before = Digest::default();
        let records = (1..=3).map(|number| {
            let mut record = AuditEntry {
                number,
                index: number * 10,
                at: UtcTime::from_millis(5),
                actor: "operator:ana".into(),
                what: format!("did {number}"),
                digest: Digest::default(),
            };
            record.digest = record.digest_after(&before);
            before = record.digest;
            api::AuditRecord {
                number,
                log_index: record.index,
                created_at: to_timestamp(record.at),
                actor: record.actor.into(),
                action: record.what,
                digest: record.digest.to_vec(),
            }
        });
        records.collect()
    }

    /// Verifies `records`, one in each page, against the state of the whole chain.
    fn verify_chain(
        records: &[api::AuditRecord],
        checkpoint: Option<&(u64, String)>,
    ) -> Result<(), String> {
        let mut head = AuditChain::default();
        for page in records.chunks(1) {
            extend_chain(&mut head, page, checkpoint)?;
        }
        check_end(&head, &chain()[2].digest, checkpoint)
    }

    #[test]
    fn detects_changed_missing_and_recomputed_records() {
        let whole = chain();
        verify_chain(&whole, None).unwrap();
        let cut = verify_chain(&whole[..2], None).unwrap_err();
        assert!(cut.starts_with("records are missing"), "{cut}");
        let noted = parse_checkpoint(&format!("2:{}", format_hex(&whole[1].digest))).unwrap();
        assert!(verify_chain(&whole, Some(&noted)).is_ok());

        let mut changed = whole.clone();
        changed[1].actor = "operator:eve".into();
        let error = verify_chain(&changed, None).unwrap_err();
        assert!(error.starts_with("record 2, or one before"), "{error}");
        let mut short = whole.clone();
        short.remove(1);
        assert_eq!(
            verify_chain(&short, None).unwrap_err(),
            "record 2 is missing"
        );
        // A saved digest detects a chain that was recomputed entirely.
        let other = parse_checkpoint("2:00000000").unwrap();
        assert!(
            verify_chain(&whole, Some(&other))
                .unwrap_err()
                .contains("does not match --checkpoint")
        );
        let gone = verify_chain(&whole[..1], Some(&noted)).unwrap_err();
        assert!(gone.contains("no longer exists"), "{gone}");
        assert!(parse_checkpoint("2:ab").is_err() && parse_checkpoint("x:12345678").is_err());
    }
}
