//! Lists the secrets that the features need. Every node needs all, because any node may lead.

use std::collections::BTreeSet;

use meridian_core::model::Workspace;
use meridian_engine::context::NodeContext;
use meridian_engine::gauges::register_gauge;
use meridian_environment::secrets::SMTP_PASSWORD_SECRET;
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;

use crate::hooks::CallTarget;

/// Returns the names of the secrets that the configuration names.
pub fn list_configured_secrets(workspace: &Workspace) -> BTreeSet<String> {
    let mut names = Vec::new();
    let hooks = workspace.hooks.iter().map(CallTarget::from);
    let lookups = workspace.lookups.iter().map(CallTarget::from);
    let bots = workspace.bots.iter().map(CallTarget::from);
    for target in hooks.chain(lookups).chain(bots) {
        names.extend(target.url_secret);
        names.extend(target.signing_secrets.iter().map(String::as_str));
    }

    for bot in &workspace.bots {
        names.extend(bot.api_key_secret.as_deref());
    }
    for translator in &workspace.translators {
        names.extend(translator.api_key_secret.as_deref());
    }
    for channel in &workspace.channels {
        names.push(channel.token_secret.as_str());
        names.extend(channel.app_secret.as_deref());
        names.extend(channel.verify_token_secret.as_deref());
    }

    names.into_iter().map(str::to_owned).collect()
}

/// Registers the gauge of the secrets that this node lacks.
pub fn register_secret_gauge(meter: &Meter, context: &NodeContext) {
    let secrets = context.secrets.clone();
    let email = &context.settings.email;
    let has_login = email.smtp_user.is_some();
    let smtp_secret = has_login.then(|| SMTP_PASSWORD_SECRET.to_owned());

    let about = "1 if this node cannot read a secret that a configured feature needs.";
    let info = ("meridian.secret.missing", "{secret}", about);
    register_gauge(meter, &context.driver, info, move |driver, emit| {
        let mut names = list_configured_secrets(driver.state().workspace());
        names.extend(smtp_secret.clone());

        for name in names {
            let is_missing = secrets.read_blocking(&name).is_err();
            emit(f64::from(is_missing), &[KeyValue::new("secret", name)]);
        }
    });
}

#[cfg(test)]
mod tests {
    use meridian_core::model::{BotResponder, CustomerLookup, Hook, MessengerChannel, Translator};

    use super::*;

    #[test]
    fn lists_the_secrets_of_every_feature() {
        let workspace = Workspace {
            hooks: vec![Hook {
                signing_secrets: vec!["a".into(), "b".into()],
                ..Hook::default()
            }],
            lookups: vec![CustomerLookup {
                url_secret: Some("c".into()),
                ..CustomerLookup::default()
            }],
            bots: vec![BotResponder {
                url_secret: Some("d".into()),
                api_key_secret: Some("e".into()),
                ..BotResponder::default()
            }],
            translators: vec![Translator {
                api_key_secret: Some("f".into()),
                ..Translator::default()
            }],
            channels: vec![MessengerChannel {
                token_secret: "g".into(),
                app_secret: Some("h".into()),
                verify_token_secret: Some("i".into()),
                ..MessengerChannel::default()
            }],
            ..Workspace::default()
        };

        let names: String = list_configured_secrets(&workspace).into_iter().collect();
        assert_eq!(names, "abcdefghi");
    }
}
