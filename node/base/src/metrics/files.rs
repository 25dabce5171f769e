//! Counts attachments, emails and the calls of hooks.

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter};

use super::INSTRUMENTS;

const ATTACHMENT_RESULTS: [&str; 6] = [
    "stored",
    "blocked",
    "downloaded",
    "deleted",
    "scanner_failed",
    "store_failed",
];
const EMAIL_RESULTS: [&str; 6] = [
    "sent", "skipped", "limited", "rejected", "retried", "expired",
];

pub(super) struct FileInstruments {
    attachments: Counter<u64>,
    emails: Counter<u64>,
    hook_calls: Counter<u64>,
    bot_calls: Counter<u64>,
}

impl FileInstruments {
    pub(super) fn new(meter: &Meter) -> Self {
        Self {
            attachments: build_result_counter(
                meter,
                "meridian.attachments",
                "Operations on attachments by this node",
                &ATTACHMENT_RESULTS,
            ),
            emails: build_result_counter(
                meter,
                "meridian.emails",
                "Emails handled by this node",
                &EMAIL_RESULTS,
            ),
            bot_calls: build_result_counter(
                meter,
                "meridian.bot.calls",
                "Turns that this node put to called bots",
                &["answered", "deferred", "failed", "abandoned"],
            ),
            hook_calls: build_result_counter(
                meter,
                "meridian.hook.calls",
                "Calls of hooks by this node",
                &["sent", "failed"],
            ),
        }
    }
}

/// Builds a counter that has a zero for each of its results.
pub(super) fn build_result_counter(
    meter: &Meter,
    name: &'static str,
    about: &str,
    results: &[&'static str],
) -> Counter<u64> {
    let about = format!("{about}, by result: {}.", results.join(", "));
    let counter = meter
        .u64_counter(name)
        .with_unit("{operation}")
        .with_description(about)
        .build();
    for result in results {
        counter.add(0, &[KeyValue::new("result", *result)]);
    }
    counter
}

/// Counts an operation on an attachment. The label must be listed in `ATTACHMENT_RESULTS`.
pub fn count_attachment(result: &'static str) {
    if let Some(m) = &*INSTRUMENTS.read() {
        m.files
            .attachments
            .add(1, &[KeyValue::new("result", result)]);
    }
}

/// Counts an attempt to deliver an email. The label must be listed in `EMAIL_RESULTS`.
pub fn count_email(result: &'static str) {
    if let Some(m) = &*INSTRUMENTS.read() {
        m.files.emails.add(1, &[KeyValue::new("result", result)]);
    }
}

/// Counts a turn of a called bot. It is `abandoned` if it ended before the answer came.
pub fn count_bot_call(result: &'static str) {
    if let Some(m) = &*INSTRUMENTS.read() {
        m.files.bot_calls.add(1, &[KeyValue::new("result", result)]);
    }
}

/// Counts a call of a hook, as `sent` or `failed`.
pub fn count_hook_call(result: &'static str) {
    if let Some(m) = &*INSTRUMENTS.read() {
        m.files
            .hook_calls
            .add(1, &[KeyValue::new("result", result)]);
    }
}
