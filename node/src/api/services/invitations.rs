//! The invitation service: the conversions of invited and uninvited visitors.

use std::sync::Arc;

use meridian_proto::livechat::v1::invitation_service_server::InvitationService;
use meridian_proto::livechat::v1::{GetInvitationReportRequest, GetInvitationReportResponse};
use meridian_reporting::Store;
use tonic::{Request, Response, Status};

use super::principal_of;
use super::reports::ReportHandler;
use crate::engine::driver::Driver;
use crate::features::invitations::Inviter;
use crate::features::reporting::Reporting;

/// Implements `InvitationService`.
pub struct InvitationHandler {
    reports: ReportHandler,
    inviter: Arc<Inviter>,
}

impl InvitationHandler {
    pub(crate) fn new(
        driver: Arc<Driver>,
        reporting: Arc<Reporting>,
        inviter: Arc<Inviter>,
    ) -> Self {
        Self {
            reports: ReportHandler::new(driver, reporting),
            inviter,
        }
    }
}

#[tonic::async_trait]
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
