//! Checks the rules across the fields of translators.

use crate::model::validate::{CheckResult, invalid};
use crate::model::{TranslationProvider, Translator, Workspace};

pub(super) fn check_translators(workspace: &Workspace) -> CheckResult {
    for (i, translator) in workspace.translators.iter().enumerate() {
        let at = format!("workspace.translators[{i}]");
        check_url(&at, translator)?;

        match translator.provider {
            TranslationProvider::Google if translator.api_key_secret.is_none() => {
                let field = format!("{at}.api_key_secret");
                return Err(invalid(field, "is missing", "name a file of --secrets"));
            }
            TranslationProvider::Openai if translator.model.is_empty() => {
                let field = format!("{at}.model");
                return Err(invalid(field, "is missing", "name the endpoint's model"));
            }
            TranslationProvider::Libretranslate
            | TranslationProvider::Apertium
            | TranslationProvider::Google
            | TranslationProvider::Openai => {}
        }
    }
    Ok(())
}

/// Requires a base URL without credentials. No error repeats the URL.
fn check_url(at: &str, translator: &Translator) -> CheckResult {
    let url = translator.url.as_str();
    if url.is_empty() && translator.provider == TranslationProvider::Google {
        return Ok(());
    }

    let field = format!("{at}.url");
    if url.contains(['@', '?', '#']) {
        let fix = "give the base URL, and name the file with the key in api_key_secret";
        return Err(invalid(
            field,
            "has credentials, a query or a fragment",
            fix,
        ));
    }

    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let host = rest.and_then(|rest| rest.split('/').next());
    if host.is_none_or(str::is_empty) || url.contains(char::is_whitespace) {
        let fix = "give one such as https://translate.example";
        return Err(invalid(field, "is not an HTTP URL", fix));
    }
    Ok(())
}
