//! The connection to the SMTP server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::{AsyncSmtpTransportBuilder, Error};
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use tokio::time::timeout;
use tonic::codegen::http::Uri;

use super::DeliveryError;
use crate::base::env::Network;
use crate::base::settings::files::EmailSettings;

const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// The SMTP server that relays all email.
pub(crate) struct SmtpRelay {
    transport: AsyncSmtpTransportBuilder,
    credentials: Option<PathBuf>,
}

impl SmtpRelay {
    /// Validates the settings without connecting.
    pub(super) async fn open(
        url: &str,
        settings: &EmailSettings,
        network: &dyn Network,
    ) -> Result<Self, String> {
        // The error omits the URL, which may contain a password.
        let usage = "--smtp: give smtps://HOST[:PORT] or smtp://HOST[:PORT], and the password in --smtp-credentials";
        let uri = url
            .parse::<Uri>()
            .ok()
            .filter(|_| !url.contains(['@', '?']))
            .ok_or(usage)?;
        let host = uri.host().ok_or(usage)?.trim_matches(['[', ']']);
        let tls = configure_tls(host, settings.smtp_ca.as_deref()).await;
        let tls = tls.map_err(|why| format!("--smtp-ca: {why}; give a PEM file"))?;
        let has_secrets = settings.smtp_credentials.is_some() || settings.smtp_ca.is_some();
        let (tls, port) = match uri.scheme_str() {
            Some("smtps") => (Tls::Wrapper(tls), 465),
            Some("smtp") if network.is_private(host) && !has_secrets => (Tls::None, 587),
            Some("smtp") => (Tls::Required(tls), 587),
            _ => return Err(usage.to_owned()),
        };
        if let Some(path) = &settings.smtp_credentials {
            read_credentials(path).await?;
        }
        let transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host);
        Ok(Self {
            transport: transport.tls(tls).port(uri.port_u16().unwrap_or(port)),
            credentials: settings.smtp_credentials.clone(),
        })
    }

    /// Sends one email on a new connection.
    pub(crate) async fn send_email(&self, message: Message) -> Result<(), DeliveryError> {
        let mut transport = self.transport.clone();
        if let Some(path) = &self.credentials {
            let credentials = read_credentials(path).await;
            transport = transport.credentials(credentials.map_err(DeliveryError::Transient)?);
        }
        let transport = transport.build::<Tokio1Executor>();
        match timeout(SEND_TIMEOUT, transport.send(message)).await {
            Ok(sent) => sent.map(drop).map_err(|error| classify_error(&error)),
            Err(_) => Err(DeliveryError::Transient("the SMTP server timed out".into())),
        }
    }
}

async fn configure_tls(host: &str, ca: Option<&Path>) -> anyhow::Result<TlsParameters> {
    let mut tls = TlsParameters::builder(host.to_owned());
    if let Some(path) = ca {
        tls = tls.add_root_certificate(Certificate::from_pem(&tokio::fs::read(path).await?)?);
    }
    Ok(tls.build_rustls()?)
}

async fn read_credentials(path: &Path) -> Result<Credentials, String> {
    let fail = |why: &str| format!("--smtp-credentials {}: {why}", path.display());
    let text = tokio::fs::read_to_string(path).await;
    let text = text.map_err(|why| fail(&why.to_string()))?;
    match text.lines().collect::<Vec<_>>()[..] {
        [user, password, ..] => Ok(Credentials::new(user.to_owned(), password.to_owned())),
        _ => Err(fail(
            "write the user name on the first line and the password on the second",
        )),
    }
}

/// Keeps only the code of a reply, because its text often repeats the recipient.
fn classify_error(error: &Error) -> DeliveryError {
    let Some(code) = error.status().map(u16::from) else {
        return DeliveryError::Transient(error.to_string());
    };
    let problem = format!("the SMTP server replied {code}");
    match code {
        550..=553 => DeliveryError::Permanent(problem),
        // An operator can repair the other failures, such as a wrong password (535).
        _ => DeliveryError::Transient(problem),
    }
}
