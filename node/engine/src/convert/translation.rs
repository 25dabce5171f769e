//! Converts translations to and from the storage format, and to the public API.

use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_routing::model::translation::{LanguagePair, Translation};

pub(super) fn write_languages(languages: &LanguagePair) -> log::LanguagePair {
    log::LanguagePair {
        source: languages.source.to_string(),
        target: languages.target.to_string(),
    }
}

pub(super) fn read_languages(languages: log::LanguagePair) -> LanguagePair {
    LanguagePair {
        source: languages.source.into(),
        target: languages.target.into(),
    }
}

pub(super) fn write_translation(translation: &Translation) -> log::Translation {
    log::Translation {
        languages: Some(write_languages(&translation.languages)),
        text: translation.text.clone().unwrap_or_default(),
    }
}

pub(super) fn read_translation(translation: log::Translation) -> Box<Translation> {
    Box::new(Translation {
        languages: read_languages(translation.languages.unwrap_or_default()),
        text: Some(translation.text).filter(|text| !text.is_empty()),
    })
}

/// Converts a translation for any reader.
pub fn translation_to_api(translation: Translation) -> api::Translation {
    api::Translation {
        source_language: translation.languages.source.into(),
        target_language: translation.languages.target.into(),
        failed: translation.text.is_none(),
        text: translation.text.unwrap_or_default(),
    }
}
