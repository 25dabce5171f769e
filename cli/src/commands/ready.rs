//! `meridian cluster ready`.

use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::Context;
use crate::error::CliError;

/// Asks every endpoint whether it takes people in, as anybody may who reaches it.
///
/// # Errors
/// When one does not, or does not answer.
pub async fn run(context: &Context) -> Result<(), CliError> {
    for (endpoint, node) in context.cluster.per_endpoint() {
        // No service named: the node as a whole.
        let call = node.call(HealthCheckRequest::default(), async |channel, request| {
            HealthClient::new(channel).check(request).await
        });
        if call.await?.value.status() != ServingStatus::Serving {
            return Err(CliError::Failed(format!(
                "{endpoint} takes nobody in; `meridian cluster status` tells why"
            )));
        }
    }
    Ok(())
}
