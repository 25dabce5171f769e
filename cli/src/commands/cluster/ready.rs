//! `meridian cluster ready`.

use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::commands::Context;
use crate::error::CliError;

/// Runs the gRPC health check on every endpoint. It needs no authentication.
///
/// # Errors
/// Fails if an endpoint is unreachable or not ready.
pub async fn run(context: &Context) -> Result<(), CliError> {
    for (endpoint, node) in context.cluster.per_endpoint() {
        // An empty service name checks the whole node.
        let call = node.call(HealthCheckRequest::default(), async |channel, request| {
            HealthClient::new(channel).check(request).await
        });
        if call.await?.value.status() != ServingStatus::Serving {
            return Err(CliError::Failed(format!(
                "{endpoint} is not ready; see `meridian cluster status` for the reason"
            )));
        }
    }
    Ok(())
}
