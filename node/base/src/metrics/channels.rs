//! Counts the messages from and to messengers.

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter};

use super::INSTRUMENTS;
use super::files::build_result_counter;

const RECEIVED_RESULTS: [&str; 6] = [
    "stored",
    "duplicate",
    "blocked",
    "refused",
    "postponed",
    "invalid",
];
const SENT_RESULTS: [&str; 5] = ["sent", "skipped", "rejected", "retried", "expired"];

pub(super) struct ChannelInstruments {
    received: Counter<u64>,
    sent: Counter<u64>,
}

impl ChannelInstruments {
    pub(super) fn new(meter: &Meter) -> Self {
        Self {
            received: build_result_counter(
                meter,
                "meridian.channel.received",
                "Messengers' messages and invalid webhooks at this node",
                &RECEIVED_RESULTS,
            ),
            sent: build_result_counter(
                meter,
                "meridian.channel.sent",
                "Attempts of this node to send to a messenger",
                &SENT_RESULTS,
            ),
        }
    }
}

/// Counts a messenger's message. The label must be listed in `RECEIVED_RESULTS`.
pub fn count_received(result: &'static str) {
    if let Some(m) = &*INSTRUMENTS.read() {
        m.channels
            .received
            .add(1, &[KeyValue::new("result", result)]);
    }
}

/// Counts an attempt to send to a messenger. The label must be listed in `SENT_RESULTS`.
pub fn count_sent(result: &'static str) {
    if let Some(m) = &*INSTRUMENTS.read() {
        m.channels.sent.add(1, &[KeyValue::new("result", result)]);
    }
}
