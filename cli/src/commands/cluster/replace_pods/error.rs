//! Errors of `meridian cluster replace-pods`. Each names its cure.

use crate::error::CliError;

const RUNBOOK: &str = "docs/operate/runbooks/upgrade.md#kubernetes";

/// A pod's name does not end in a node id.
#[derive(Debug, thiserror::Error)]
#[error("give a pod's name, such as meridian-eu-1")]
pub struct InvalidPodName;

/// A failure of the whole command.
#[derive(Debug, thiserror::Error)]
pub enum PodsError {
    #[error("this command needs a pod with a service account ({0}); run `helm upgrade` instead")]
    NotInPod(String),
    #[error("Kubernetes did not accept a request for {path}: {why}; see {RUNBOOK}")]
    Api { path: String, why: String },
    #[error(
        "the secret {name} must hold an operator's certificate: {why}. Issue one with `meridian \
         certs client helm --role operator --days 365`, and run `kubectl create secret generic \
         {name} --from-file=tls.crt=certs/helm.pem --from-file=tls.key=certs/helm.key \
         --from-file=ca.crt=certs/ca.pem` in the release's namespace. Then upgrade again"
    )]
    Secret { name: String, why: String },
    #[error(
        "{pod} cannot start {image}, so no node was stopped: {why}. Check the image's name. If it \
         needs other imagePullSecrets, set them in an upgrade of their own first"
    )]
    Image {
        pod: String,
        image: String,
        why: String,
    },
    #[error("{pod} cannot use its data with {image}, so no node was stopped: {why}")]
    Data {
        pod: String,
        image: String,
        why: String,
    },
    #[error(
        "the image has other rules, and most voters are outside this release; nothing was changed. \
         Run `meridian cluster upgrade --rules {rules}`, and then upgrade all releases at once"
    )]
    VotersElsewhere { rules: String },
    #[error(
        "the nodes could not be checked, so nothing was changed: {why}. Check that the \
         certificate in the secret {secret} has not expired, and that this job may reach the pods"
    )]
    NotChecked { why: String, secret: String },
    #[error("{0}. Roll back, or upgrade with corrected values; see {RUNBOOK}")]
    NotStarted(String),
    #[error("timed out: {0}. Upgrade again to continue, or roll back; see {RUNBOOK}")]
    TimedOut(String),
    #[error("a later upgrade has changed the release, and replaces the remaining pods")]
    Superseded,
}

impl From<PodsError> for CliError {
    fn from(error: PodsError) -> Self {
        CliError::Failed(error.to_string())
    }
}
