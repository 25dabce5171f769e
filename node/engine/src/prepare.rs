//! Prepares commands for the log: resolves language tags and time zones, and masks card numbers.

use meridian_core::command::Command;
use meridian_core::ids::RegionId;
use meridian_core::model::access::Digest;
use meridian_core::model::effect::Reject;
use meridian_core::state::State;

use crate::convert::command::RequestKey;
use crate::local_replica::LocalReplica;
use crate::{card_numbers, language};

/// A command that may enter the log. Only [`prepare_command`] creates one.
#[derive(Debug)]
pub struct PreparedCommand {
    command: Command,
    /// The digest of the masked text, if the command had a card number.
    masked_digest: Option<Digest>,
}

/// Prepares a command. It locks the replica's state, so the caller must hold no guard.
///
/// # Errors
/// The command is invalid. This is checked first, so that an oversized text is never read.
pub fn prepare_command(
    replica: &LocalReplica,
    command: Command,
) -> Result<PreparedCommand, Reject> {
    command.validate()?;

    let mut command = language::attach_resolved_tags(&replica.lock_state(), command);
    if let Command::StartChat(new) = &mut command
        && let Some(zone) = &new.visit.time_zone
    {
        new.visit.zone_distances = measure_zones(&replica.lock_state(), zone);
    }
    let masked_digest = card_numbers::mask_command(&mut command, || replica.lock_state());

    Ok(PreparedCommand {
        command,
        masked_digest,
    })
}

/// Returns the minutes between a zone's local time and each region's, the shorter way round the
/// clock. Returns none if there is no choice of region.
fn measure_zones(state: &State, zone: &str) -> Vec<(RegionId, u32)> {
    const DAY_MINUTES: u32 = 24 * 60;

    if state.regions().len() < 2 {
        return Vec::new();
    }
    let Some(own) = find_offset_minutes(state, zone) else {
        return Vec::new();
    };

    let distances = state.regions().values().filter_map(|region| {
        let apart = find_offset_minutes(state, &region.time_zone)?.abs_diff(own) % DAY_MINUTES;
        Some((region.id.clone(), apart.min(DAY_MINUTES - apart)))
    });
    distances.collect()
}

/// Returns a zone's offset from UTC at the state's time.
fn find_offset_minutes(state: &State, zone: &str) -> Option<i32> {
    let now = jiff::Timestamp::from_millisecond(state.meta().now.as_millis()).ok()?;
    let offset = meridian_calendar::zone(zone).ok()?.to_offset(now);
    Some(offset.seconds() / 60)
}

impl PreparedCommand {
    /// Returns the command as the log will store it.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Returns the digest that identifies retries of `request`.
    ///
    /// It is the request's own, unless that would reveal a card number to a brute-force search.
    pub fn request_digest(&self, request: &RequestKey) -> Digest {
        self.masked_digest.unwrap_or(request.digest)
    }
}

#[cfg(test)]
mod tests {
    use meridian_core::command::{ConfigChange, StampedCommand};
    use meridian_core::model::quality::ChatFeedback;
    use meridian_core::model::{Region, Schedule, Span};
    use meridian_time::{Millis, UtcTime};

    use super::*;

    fn prepare_message(text: &str) -> Result<PreparedCommand, Reject> {
        let rating = ChatFeedback::from_rating("c1".into(), 1, text.into());
        let command = Command::RecordFeedback(Box::new(rating));
        prepare_command(&LocalReplica::new(Default::default()), command)
    }

    #[test]
    fn zones_are_measured_in_local_time_round_the_clock() {
        const JANUARY_2026: i64 = 1_768_000_000_000;
        let mut changes = vec![ConfigChange::PutSchedule(Schedule {
            id: "day".into(),
            spans: vec![Span {
                start: UtcTime::from_millis(JANUARY_2026),
                end: UtcTime::from_millis(JANUARY_2026 + 1_000),
            }],
            horizon: UtcTime::from_millis(JANUARY_2026 + 1_000),
            zone_data: "test".into(),
            source: Vec::new(),
            offer_cutoff_ms: Millis::ZERO,
            handover_ms: None,
            requeue_on_timeout: false,
        })];
        for (id, zone) in [("ap", "Australia/Sydney"), ("eu", "Europe/Berlin")] {
            changes.push(ConfigChange::PutRegion(Region {
                id: id.into(),
                name: String::new(),
                time_zone: zone.into(),
                schedule: "day".into(),
                neighbors: Vec::new(),
            }));
        }
        let mut state = State::default();
        let configure = StampedCommand::new(
            1,
            UtcTime::from_millis(JANUARY_2026),
            "",
            Command::Configure(changes),
        );
        assert!(state.apply(&configure).result.is_ok());

        for (zone, ap, eu) in [
            ("Asia/Tokyo", 120, 480),
            ("Europe/Madrid", 600, 0),
            ("Asia/Kolkata", 330, 270),
            ("Pacific/Honolulu", 180, 660),
        ] {
            let expected = [(RegionId::from("ap"), ap), (RegionId::from("eu"), eu)];
            assert_eq!(measure_zones(&state, zone), expected, "{zone}");
        }
        assert!(measure_zones(&state, "Europe/Atlantis").is_empty());
    }

    #[test]
    fn the_size_is_checked_before_masking() {
        // Masking would shrink these wide digits to a text that fits.
        let text = "４１１１１１１１１１１１１１１１ ".repeat(100);

        assert!(prepare_message(&text).is_err());
        assert!(prepare_message(&card_numbers::mask_text(&text).unwrap()).is_ok());
    }

    #[test]
    fn a_card_number_leaves_both_the_text_and_the_digest() {
        let request = RequestKey::default();
        let plain = prepare_message("hello").unwrap();
        let masked = prepare_message("4111111111111111").unwrap();

        assert_eq!(plain.request_digest(&request), request.digest);
        assert_ne!(masked.request_digest(&request), request.digest);
        assert_eq!(
            masked.command(),
            prepare_message("************1111").unwrap().command()
        );
    }
}
