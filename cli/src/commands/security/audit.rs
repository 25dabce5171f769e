//! `meridian audit`: lists and verifies the audit log.

use clap::{Args, Subcommand};
use meridian_core::model::access::Digest;
use meridian_core::model::audit::AuditEntry;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::time::ToMillis as _;
use meridian_time::UtcTime;
use serde::Serialize;

use crate::args::WatchArgs;
use crate::commands::{Context, pagination, watch};
use crate::error::CliError;
use crate::output::pluralize;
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
        AuditCommand::List(list) if list.watch.watch => {
            watch::poll_list(context, async || fetch_rows(context, list.from).await).await
        }
        AuditCommand::List(list) => context
            .output
            .print_list(&fetch_rows(context, list.from).await?),
        AuditCommand::Verify(verify) => {
            let (records, last) = fetch_records(context, 1).await?;
            let end =
                verify_chain(&records, verify.checkpoint.as_ref()).map_err(CliError::Failed)?;
            if end != last {
                return Err(CliError::Failed(
                    "records are missing: the last digest does not match the cluster state"
                        .to_owned(),
                ));
            }
            let verified = AuditVerification {
                records: records.len() as u64,
                last_digest: format_hex(&end),
            };
            context
                .output
                .print_document(&verified, || match records.len() {
                    0 => "There are no records yet.\n".to_owned(),
                    count => format!(
                        "{}, none changed. Store this outside the cluster: {count}:{}\n",
                        pluralize(count, "record"),
                        verified.last_digest
                    ),
                })
        }
    }
}

/// Fetches the last `count` records, with free-text reasons removed.
pub(crate) async fn fetch_latest_redacted(
    context: &Context,
    count: u64,
) -> Result<Vec<api::AuditRecord>, CliError> {
    // The page is empty, but the response has the number of the last record.
    let request = api::ListAuditRecordsRequest {
        from_number: u64::MAX,
        page_size: 1,
    };
    let answer = context.call(request, AccessServiceClient::list_audit_records);
    let last = answer.await?.last_number;
    let mut latest = fetch_rows(context, last.saturating_sub(count) + 1).await?;
    for record in &mut latest {
        // A reason follows the action after ": ". Configuration changes have none.
        if !record.action.starts_with("configuration ") {
            let done = record.action.split(": ").next();
            record.action = done.unwrap_or_default().to_owned();
        }
    }
    Ok(latest)
}

async fn fetch_rows(context: &Context, from: u64) -> Result<Vec<api::AuditRecord>, CliError> {
    let (records, _) = fetch_records(context, from).await?;
    Ok(records)
}

/// Fetches all records starting at `from`, and the last digest in the cluster state.
async fn fetch_records(
    context: &Context,
    from: u64,
) -> Result<(Vec<api::AuditRecord>, Vec<u8>), CliError> {
    let mut all = Vec::new();
    let mut from_number = from;
    loop {
        let request = api::ListAuditRecordsRequest {
            from_number,
            page_size: pagination::PAGE_SIZE,
        };
        let answer = context.call(request, AccessServiceClient::list_audit_records);
        let page = answer.await?;
        let Some(last) = page.records.last() else {
            return Ok((all, page.last_digest));
        };
        from_number = last.number + 1;
        let ends = last.number >= page.last_number;
        all.extend(page.records);
        if ends {
            return Ok((all, page.last_digest));
        }
    }
}

/// Verifies the hash chain from the first record, and returns the last digest.
fn verify_chain(
    records: &[api::AuditRecord],
    known: Option<&(u64, String)>,
) -> Result<Vec<u8>, String> {
    let mut before = Digest::default();
    for (record, number) in records.iter().zip(1..) {
        let entry = AuditEntry {
            number: record.number,
            index: record.log_index,
            at: UtcTime::from_millis(record.created_at.to_millis()),
            actor: record.actor.as_str().into(),
            what: record.action.clone(),
            digest: before,
        };
        if record.number != number {
            return Err(format!("record {number} is missing"));
        }
        before = entry.digest_after(&before);
        if before[..] != record.digest[..] {
            return Err(format!("record {number}, or one before it, was changed"));
        }
        let noted = known.filter(|(known, _)| *known == number);
        if noted.is_some_and(|(_, digest)| !format_hex(&before).starts_with(digest.as_str())) {
            return Err(format!(
                "the digest of record {number} does not match --checkpoint"
            ));
        }
    }
    if let Some((number, _)) = known.filter(|(number, _)| *number > records.len() as u64) {
        return Err(format!(
            "record {number} from --checkpoint no longer exists"
        ));
    }
    Ok(match records.is_empty() {
        true => Vec::new(),
        false => before.to_vec(),
    })
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn detects_changed_missing_and_recomputed_records() {
        let whole = chain();
        let end = verify_chain(&whole, None).unwrap();
        assert_eq!(end, whole[2].digest);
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
