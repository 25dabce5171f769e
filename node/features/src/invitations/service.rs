//! The invitation service: the conversions of invited and uninvited visitors.

use std::sync::Arc;

use meridian_admission::registry::Registry;
use meridian_admission::request::principal_of;
use meridian_engine::context::NodeContext;
use meridian_proto::livechat::v1::invitation_service_server::{
    InvitationService, InvitationServiceServer,
};
use meridian_proto::livechat::v1::{GetInvitationReportRequest, GetInvitationReportResponse};
use meridian_reporting::Store;
use tonic::{Request, Response, Status};

use super::Inviter;
use crate::reporting::Reporting;
use crate::reporting::reports::ReportHandler;

/// Serves `InvitationService`.
pub(super) fn install(
    context: &NodeContext,
    reporting: Arc<Reporting>,
    inviter: Arc<Inviter>,
    registry: &mut Registry,
) {
    let handler = InvitationHandler {
        reports: ReportHandler::new(context.driver.clone(), reporting),
        inviter,
    };
    registry.add_service(InvitationServiceServer::new(handler));
}

/// Implements `InvitationService`.
pub struct InvitationHandler {
    reports: ReportHandler,
    inviter: Arc<Inviter>,
}

impl InvitationService for InvitationHandler {
    async fn get_invitation_report(
        &self,
        request: Request<GetInvitationReportRequest>,
    ) -> Result<Response<GetInvitationReportResponse>, Status> {
        let queue = &request.get_ref().queue_id;
        self.reports
            .check_queue(&principal_of(&request), "queue_id", queue)
            .await?;

        // A full disk stops writes, but must not stop reports.
        if let Err(error) = self.inviter.flush_counts().await {
            tracing::debug!(%error, "the report lacks the newest counts of invitations");
        }

        let report = self.reports.run_query(request, Store::compare_invitations);
        Ok(Response::new(report.await?))
    }
}
