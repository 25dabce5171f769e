//! Corrects the cluster's time.

use meridian_proto::livechat::v1::SetTimeRequest;
use meridian_routing::command::Command;
use meridian_routing::ids::Millis;
use tonic::Status;

use super::status::{conflict, invalid};
use crate::cluster_time::clocks::{CLOCK_OFFSET_MAX, ClockReading};

/// The command that a correction asks for. `clocks` is the time that a majority of the voters' clocks agrees on.
///
/// # Errors
/// CONFLICT while the clocks tell no time. INVALID_FIELD for a time that they refute: the cluster would be wrong again at once.
pub(super) fn correction(ask: &SetTimeRequest, clocks: Option<ClockReading>) -> Result<Command, Status> {
    let Some(clocks) = clocks else {
        return Err(conflict(
            "the clocks of a majority of the voters are not known here: see whether the voters run, then ask again".to_owned(),
        ));
    };
    let to = match ask.to_ms {
        None if clocks.is_certain() => clocks.earliest + (clocks.latest - clocks.earliest) / 2,
        None => {
            let apart = seconds(clocks.latest - clocks.earliest);
            return Err(conflict(format!(
                "the voters' clocks are {apart} s apart and no majority agrees: have them kept by NTP, or give the right time"
            )));
        }
        Some(to) => match clocks.offset_of(&ClockReading::exact(to)) {
            off if off.abs() <= CLOCK_OFFSET_MAX => to,
            off => {
                let side = if off > 0 { "ahead of" } else { "behind" };
                let problem = format!(
                    "is {} s {side} the clocks of a majority of the voters; leave it out, or have those clocks put right first",
                    seconds(off)
                );
                return Err(invalid("to_ms", &problem));
            }
        },
    };
    Ok(Command::SetTime { to })
}

fn seconds(ms: Millis) -> u64 {
    ms.unsigned_abs() / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Millis = 3_600_000;

    fn asked(to_ms: Option<Millis>, clocks: Option<(Millis, Millis)>) -> Result<Millis, String> {
        let ask = SetTimeRequest {
            to_ms,
            ..Default::default()
        };
        let clocks = clocks.map(|(least, most)| ClockReading { earliest: least, latest: most });
        match correction(&ask, clocks) {
            Ok(Command::SetTime { to }) => Ok(to),
            Ok(other) => panic!("{other:?}"),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    #[test]
    fn the_time_is_set_to_what_a_majority_of_clocks_shows() {
        assert_eq!(asked(None, Some((HOUR, HOUR + 200))), Ok(HOUR + 100));
        assert_eq!(asked(Some(HOUR + 900), Some((HOUR, HOUR))), Ok(HOUR + 900));
        let wrong = asked(Some(9 * HOUR), Some((HOUR, HOUR))).unwrap_err();
        assert!(wrong.contains("28800 s ahead of the clocks"), "{wrong}");
    }

    #[test]
    fn clocks_that_disagree_leave_the_choice_to_the_operator() {
        let apart = Some((HOUR, 9 * HOUR));
        let why = asked(None, apart).unwrap_err();
        assert!(why.contains("28800 s apart"), "{why}");
        assert_eq!(asked(Some(2 * HOUR), apart), Ok(2 * HOUR));
        let unknown = asked(Some(HOUR), None).unwrap_err();
        assert!(unknown.contains("not known here"), "{unknown}");
    }
}
