//! Computes where on Earth it is daytime.

/// Altitude of the sun's centre at sunrise and sunset, in degrees. Accounts for its radius and for
/// refraction.
const SUNRISE_ALTITUDE: f64 = -0.833;
/// Noon of 1 January 2000 in UTC milliseconds, from which the formula counts days.
const EPOCH_MS: f64 = 946_728_000_000.0;
const DAY_MS: f64 = 86_400_000.0;

/// The subsolar point, where the sun is directly overhead.
#[derive(Clone, Copy, Debug)]
pub struct Sun {
    /// In degrees north; the sun's declination.
    latitude: f64,
    /// In degrees east, -180 to 180.
    longitude: f64,
}

impl Sun {
    /// Returns the sun's position at a Unix time in milliseconds.
    ///
    /// Uses the U.S. Naval Observatory's approximation (<https://aa.usno.navy.mil/faq/sun_approx>).
    /// Within two centuries of 2000 it is accurate to one arcminute, or a few seconds of sunrise
    /// time.
    pub fn position_at(ms: i64) -> Self {
        let days = (ms as f64 - EPOCH_MS) / DAY_MS;
        let anomaly = (357.529 + 0.985_600_28 * days).to_radians();
        let mean_longitude = 280.459 + 0.985_647_36 * days;
        let equation = 1.915 * anomaly.sin() + 0.020 * (2.0 * anomaly).sin();
        let longitude = (mean_longitude + equation).to_radians();
        let obliquity = (23.439 - 0.000_000_36 * days).to_radians();
        let right_ascension = (obliquity.cos() * longitude.sin()).atan2(longitude.cos());
        // The equation of time: the offset of the true sun from the mean sun.
        let ahead = mean_longitude - right_ascension.to_degrees();
        let turned = (ms as f64 / DAY_MS).rem_euclid(1.0) * 360.0;
        Self {
            latitude: (obliquity.sin() * longitude.sin()).asin().to_degrees(),
            longitude: (360.0 - turned - ahead).rem_euclid(360.0) - 180.0,
        }
    }

    /// True if the sun is up at the given degrees north and east.
    pub fn is_up(self, (latitude, longitude): (f64, f64)) -> bool {
        let (here, there) = (latitude.to_radians(), self.latitude.to_radians());
        let apart = (longitude - self.longitude).to_radians();
        let height = here.sin() * there.sin() + here.cos() * there.cos() * apart.cos();
        height > SUNRISE_ALTITUDE.to_radians().sin()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> i64 {
        time.parse::<jiff::Timestamp>().unwrap().as_millisecond()
    }

    #[test]
    fn declination_matches_equinoxes_and_solstices() {
        for (time, latitude) in [
            ("2026-03-20T14:46Z", 0.0),
            ("2026-06-21T08:24Z", 23.44),
            ("2026-09-23T00:05Z", 0.0),
            ("2026-12-21T20:50Z", -23.44),
        ] {
            let sun = Sun::position_at(ms(time));
            assert!((sun.latitude - latitude).abs() < 0.02, "{time}: {sun:?}");
        }
    }

    #[test]
    fn longitude_follows_the_equation_of_time() {
        // 16 minutes and 26 seconds, and 14 minutes and 12 seconds; a degree is four minutes.
        for (time, longitude) in [("2026-11-03T12:00Z", -4.11), ("2026-02-11T12:00Z", 3.55)] {
            let sun = Sun::position_at(ms(time));
            assert!((sun.longitude - longitude).abs() < 0.02, "{time}: {sun:?}");
        }
    }

    #[test]
    fn computes_sunrise_and_polar_night() {
        let (london, tromso) = ((51.5, -0.13), (69.65, 18.96));
        // Sunrise is at 04:43 London time.
        assert!(!Sun::position_at(ms("2026-06-21T03:41Z")).is_up(london));
        assert!(Sun::position_at(ms("2026-06-21T03:45Z")).is_up(london));
        assert!(!Sun::position_at(ms("2026-12-21T11:00Z")).is_up(tromso));
        assert!(Sun::position_at(ms("2026-06-21T23:00Z")).is_up(tromso));
    }
}
