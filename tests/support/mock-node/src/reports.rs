//! The mock node's fixed reports. The zone `Etc/GMT` gets the response of a rebuilding store.

use meridian_proto::livechat::v1::invitation_service_server::InvitationService;
use meridian_proto::livechat::v1::report_service_server::ReportService;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use tonic::{Request, Response, Status};

/// Implements `ReportService` and `InvitationService`.
pub struct MockReports;

fn build_status(range: Option<&ReportRange>) -> Option<StoreStatus> {
    let complete = range.is_none_or(|range| range.time_zone != "Etc/GMT");
    Some(StoreStatus {
        complete,
        percent: if complete { 100 } else { 40 },
        ..StoreStatus::default()
    })
}

fn build_metrics(answered: u32, abandoned: u32) -> Option<ReportMetrics> {
    let received = answered + abandoned;
    Some(ReportMetrics {
        received,
        answered,
        abandoned,
        without_handovers: Some(CountsWithoutHandovers {
            received,
            answered,
            ..CountsWithoutHandovers::default()
        }),
        service_level: Some(f64::from(100 * answered) / f64::from(received)),
        speed_of_answer: Some(DurationSummary {
            count: answered,
            mean: to_duration(14_000),
            ..DurationSummary::default()
        }),
        handovers: Some(HandoverMetrics {
            handed_out: 4,
            taken_in: 4,
            handed_over_twice: 1,
            promises: 3,
            promises_kept: 2,
            overtime: to_duration(2_700_000),
            scheduled: to_duration(324_000_000),
            present: to_duration(313_200_000),
        }),
        ..ReportMetrics::default()
    })
}

fn build_group(visitors: u32, conversions: u32, range: [f64; 2]) -> Option<ConversionSummary> {
    let rate = (visitors > 0).then(|| RateEstimate {
        value: f64::from(100 * conversions) / f64::from(visitors),
        low: range[0],
        high: range[1],
    });
    Some(ConversionSummary {
        visitors,
        conversions,
        rate,
    })
}

impl InvitationService for MockReports {
    async fn get_invitation_report(
        &self,
        request: Request<GetInvitationReportRequest>,
    ) -> Result<Response<GetInvitationReportResponse>, Status> {
        let range = request.into_inner().range;
        let cart = InvitationFigures {
            widget_id: "shop".to_owned(),
            rule_id: "cart".to_owned(),
            invited: build_group(9_000, 720, [7.46, 8.58]),
            uninvited: build_group(1_000, 50, [3.81, 6.53]),
            chats: 810,
            declined: 1_400,
            difference: Some(RateEstimate {
                value: 3.0,
                low: 1.38,
                high: 4.32,
            }),
            effect: InvitationEffect::Higher.into(),
        };
        let pricing = InvitationFigures {
            widget_id: "shop".to_owned(),
            rule_id: "pricing".to_owned(),
            invited: build_group(4, 0, [0.0, 48.99]),
            uninvited: build_group(0, 0, [0.0; 2]),
            effect: InvitationEffect::TooFew.into(),
            ..InvitationFigures::default()
        };

        Ok(Response::new(GetInvitationReportResponse {
            status: build_status(range.as_ref()),
            range,
            rules: vec![cart, pricing],
        }))
    }
}

impl ReportService for MockReports {
    async fn get_report(
        &self,
        request: Request<GetReportRequest>,
    ) -> Result<Response<GetReportResponse>, Status> {
        let GetReportRequest { range, compare, .. } = request.into_inner();
        let row = ReportRow {
            key: Some(ReportFilter {
                queue_id: Some("support".to_owned()),
                office_id: Some("ap".to_owned()),
                ..ReportFilter::default()
            }),
            metrics: build_metrics(9, 1),
            previous: build_metrics(3, 1).filter(|_| compare),
        };
        Ok(Response::new(GetReportResponse {
            status: build_status(range.as_ref()),
            range,
            previous_range: None,
            totals: row.metrics,
            previous_totals: row.previous,
            rows: vec![row],
            kept_from_date: String::new(),
            offices_from_date: String::new(),
        }))
    }

    async fn get_demand(
        &self,
        request: Request<GetDemandRequest>,
    ) -> Result<Response<GetDemandResponse>, Status> {
        let range = request.into_inner().range;
        let hour = HourDemand {
            hour: 3,
            received: 14,
            abandoned: 14,
            service_level: Some(0.0),
            received_per_hour: 2.0,
            speakers: 0.0,
            scheduled: Some(2.0),
            available: 0.0,
            after_shift_end: 0,
            without_speaker: 14,
            language_service_level: Some(0.0),
            translated_in_time: Some(0.0),
        };
        Ok(Response::new(GetDemandResponse {
            status: build_status(range.as_ref()),
            range,
            languages: vec![LanguageDemand {
                language: "ja".to_owned(),
                received: 14,
                hours: vec![HourDemand::default(), hour],
            }],
        }))
    }

    async fn export_report(
        &self,
        request: Request<ExportReportRequest>,
    ) -> Result<Response<ExportReportResponse>, Status> {
        let request = request.into_inner();
        let first = request.page_token.is_empty();
        let page = if first { "first" } else { "last" };
        Ok(Response::new(ExportReportResponse {
            text: format!("{page} page,{}\n", request.format().as_str_name()),
            next_page_token: if first { "2" } else { "" }.to_owned(),
        }))
    }

    async fn get_today_totals(
        &self,
        _: Request<GetTodayTotalsRequest>,
    ) -> Result<Response<GetTodayTotalsResponse>, Status> {
        Err(Status::unimplemented("not implemented by the mock node"))
    }
}
