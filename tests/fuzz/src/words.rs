//! Fuzzes short text values: language tags, durations and time zones.

use meridian_cli::time;
use meridian_core::limits;
use meridian_core::model::effect::Reject;
use meridian_engine::convert::api;
use meridian_language::{
    canonical, cldr_distance, distance, resolve_desired, resolve_spoken, visitor_languages,
};

use crate::assert_names_field;

/// Fuzzes language tags, `Accept-Language` lists, durations and time zones.
pub fn words(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    check_language_tag(text);
    check_language_distance(text);
    check_accept_language(text);
    check_duration(text);
    check_zone(text);
}

/// Checks that zone lookup ignores case and that errors quote the name.
fn check_zone(text: &str) {
    match meridian_calendar::zone(text) {
        Ok(zone) => assert!(
            zone.iana_name()
                .is_some_and(|name| name.eq_ignore_ascii_case(text))
        ),
        Err(error) => assert!(error.to_string().contains(text)),
    }
}

fn check_language_tag(text: &str) {
    let Ok(tag) = canonical(text) else {
        assert!(
            resolve_spoken(text).is_err() && resolve_desired(text).is_err(),
            "'{text}' is no tag"
        );
        return;
    };
    assert_eq!(canonical(&tag).as_ref(), Ok(&tag), "of '{text}'");
    if let (Ok(variety), Ok(asked)) = (resolve_spoken(text), resolve_desired(text)) {
        assert_eq!(distance(&asked, &variety), Some(0), "'{text}' is itself");
        assert_eq!(
            (Ok(&variety), Ok(&asked)),
            (
                resolve_spoken(&tag).as_ref(),
                resolve_desired(&tag).as_ref()
            )
        );
    }
}

/// Checks that our tables and CLDR's algorithm give the same distance between two tags.
fn check_language_distance(text: &str) {
    let pair = text.split_once(' ');
    let pair = pair.and_then(|(a, b)| Some((resolve_desired(a).ok()?, resolve_spoken(b).ok()?)));
    if let Some((asked, variety)) = pair
        && let Some(far) = distance(&asked, &variety)
    {
        assert_eq!(far, cldr_distance(&asked.variety, &variety), "of '{text}'");
    }
}

fn check_accept_language(text: &str) {
    let list = visitor_languages(text);
    assert!(list.len() <= 8);
    assert!(list.is_sorted_by(|a, b| a.1 >= b.1), "{list:?}");
    for (tag, weight) in &list {
        assert!((1..=1000).contains(weight), "{tag} has weight {weight}");
    }
    match api::parse_visitor_languages(&[], text) {
        Ok(languages) => {
            let most = limits::LANGUAGE_WEIGHT_MAX;
            assert!(languages.iter().all(|w| (100..=most).contains(&w.weight)));
        }
        Err(Reject::Invalid { field, problem, .. }) => assert_names_field(&field, &problem),
        // A missing language list is rejected later, by the routing core.
        Err(other) => panic!("{other}"),
    }
}

fn check_duration(text: &str) {
    let Ok(millis) = time::parse_millis(text) else {
        assert!(time::parse_timeout(text).is_err());
        return;
    };
    let written = time::format_millis(millis);
    assert_eq!(time::parse_millis(&written), Ok(millis), "of '{text}'");
    assert!(!time::format_rough(millis).is_empty());
    let at = i64::try_from(millis).unwrap_or(i64::MAX);
    for moment in [at, at.wrapping_neg(), i64::MIN] {
        time::format_relative(moment, at);
        time::format_relative(at, moment);
        time::rfc3339(moment);
        time::format_local(moment, &jiff::tz::TimeZone::UTC);
    }
}
