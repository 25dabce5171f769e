//! Recognizes the reports of mail servers. Many follow no standard, and are plain text.

use mail_parser::Message;

use super::mime::MimePart;
use super::split_addresses;

/// Parts of the subjects of reports.
const SUBJECT_WORDS: [&str; 4] = ["deliver", "fail", "returned", "error"];
/// Phrases of the reports that announce no failure: delays, successes, receipts and complaints.
const HARMLESS_PHRASES: [&str; 9] = [
    "warning message only",
    "only a warning",
    "not yet been delivered",
    "will be retried",
    "not need to re",
    "successfully delivered",
    "successfully relayed",
    "\ndisposition:",
    "\nfeedback-type:",
];

/// Returns true for a report of a failure, a delay, a delivery or a reading.
pub(super) fn is_report(message: &Message<'_>) -> bool {
    let read = |name: &'static str| message.header_raw(name).unwrap_or_default().to_lowercase();
    let from = read("From");
    let subject = read("Subject");

    // A postmaster may be a person or a contact form. Absence notices also have no return path.
    let is_postmaster = from.contains("postmaster") && message.reply_to().is_none();
    let may_be_server = is_postmaster || read("Return-Path").trim() == "<>";
    read("Content-Type").contains("multipart/report")
        || read("X-Failed-Recipients").contains('@')
        || from.contains("mailer-daemon")
        || (may_be_server && SUBJECT_WORDS.iter().any(|word| subject.contains(word)))
}

/// Returns the `Reply-To` in a report's copy of the email, if the delivery has failed for good.
pub(super) fn find_bounced_reply_to(
    message: &Message<'_>,
    body: &str,
    files: &[MimePart<'_>],
) -> Option<String> {
    let mut report = body.to_lowercase();
    for part in files {
        if matches!(part.media_type().0, "message" | "text") {
            report.extend(["\n", &part.decode_text().to_lowercase()]);
        }
    }

    // Some servers indent or mark the copy. Its text must not decide.
    let lines = report
        .lines()
        .map(|line| line.trim_start_matches([' ', '\t', '>']));
    let report = lines.collect::<Vec<_>>().join("\n");
    let (notice, copy) = report.split_once("\nreply-to:")?;
    let actions = notice.split("\naction:").skip(1);
    let actions: Vec<_> = actions.map(str::trim_start).collect();
    let has_failed = if actions.is_empty() {
        let is_warning = message
            .subject()
            .is_some_and(|subject| subject.starts_with("Warning"));
        !is_warning && !HARMLESS_PHRASES.iter().any(|text| notice.contains(text))
    } else {
        actions.iter().any(|action| action.starts_with("fail"))
    };

    // The header may be folded. Each reply address has a plus sign.
    let mut addresses = copy.lines().take(8).flat_map(split_addresses);
    let address = addresses.find(|address| address.contains('+'))?;
    has_failed.then(|| address.to_owned())
}
