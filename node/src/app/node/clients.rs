//! Assembles the services and middleware of the client port.

use std::sync::{Arc, LazyLock};

use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::Response;
use futures::stream::BoxStream;
use meridian_proto::livechat::v1::access_service_server::{self, AccessServiceServer};
use meridian_proto::livechat::v1::account_service_server::{self, AccountServiceServer};
use meridian_proto::livechat::v1::admin_service_server::{self, AdminServiceServer};
use meridian_proto::livechat::v1::agent_service_server::{self, AgentServiceServer};
use meridian_proto::livechat::v1::bot_service_server::{self, BotServiceServer};
use meridian_proto::livechat::v1::bot_trial_service_server::{self, BotTrialServiceServer};
use meridian_proto::livechat::v1::channel_service_server::{self, ChannelServiceServer};
use meridian_proto::livechat::v1::contact_service_server::{self, ContactServiceServer};
use meridian_proto::livechat::v1::conversation_service_server::{self, ConversationServiceServer};
use meridian_proto::livechat::v1::delivery_service_server::{self, DeliveryServiceServer};
use meridian_proto::livechat::v1::email_service_server::{self, EmailServiceServer};
use meridian_proto::livechat::v1::event_service_server::{self, EventServiceServer};
use meridian_proto::livechat::v1::file_service_server::{self, FileServiceServer};
use meridian_proto::livechat::v1::history_service_server::{self, HistoryServiceServer};
use meridian_proto::livechat::v1::hook_service_server::{self, HookServiceServer};
use meridian_proto::livechat::v1::invitation_service_server::{self, InvitationServiceServer};
use meridian_proto::livechat::v1::page_service_server::{self, PageServiceServer};
use meridian_proto::livechat::v1::privacy_service_server::{self, PrivacyServiceServer};
use meridian_proto::livechat::v1::quality_service_server::{self, QualityServiceServer};
use meridian_proto::livechat::v1::report_service_server::{self, ReportServiceServer};
use meridian_proto::livechat::v1::roster_service_server::{self, RosterServiceServer};
use meridian_proto::livechat::v1::supervisor_service_server::{self, SupervisorServiceServer};
use meridian_proto::livechat::v1::visitor_service_server::{self, VisitorServiceServer};
use tonic::body::Body;
use tonic::codegen::http;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::ServiceBuilder;

use crate::admission::access::visitor_calls::limit_visitor_calls;
use crate::admission::access::{AccessControl, check_access};
use crate::admission::ingress::PerAddressLimit;
use crate::admission::ingress::calls::CallLimitLayer;
use crate::admission::ingress::connection_limiter::ClientConnection;
use crate::admission::ingress::lists::limit_lists;
use crate::admission::ingress::serve::serve_http;
use crate::api::services::{self, admin, agent, conversation, supervisor, visitor};
use crate::api::web::pages::{PageServer, serve_pages};
use crate::api::web::readiness::serve_readiness;
use crate::api::web::{self, WebLayer};
use crate::base::metrics;
use crate::base::protocol::{
    ADMIN_BYTES_MAX, CONVERSATION_BYTES_MAX, EMAIL_BYTES_MAX, MESSAGE_BYTES_MAX, STALE_HEADER,
};
use crate::engine::driver::Driver;
use crate::engine::history::HistoryReader;
use crate::features::reporting::Reporting;

/// Adds [`STALE_HEADER`] to the responses of an isolated or lagging node.
fn add_stale_header(driver: Arc<Driver>) -> impl Fn(Response) -> Response + Clone {
    move |mut response| {
        if let Some(since) = driver.lifecycle().stale_since() {
            let ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
            response.headers_mut().insert(STALE_HEADER, ms.into());
        }
        response
    }
}

/// Keeps the gRPC health status of each service up to date. Runs until the node stops.
async fn report_health(driver: Arc<Driver>, health: HealthReporter) {
    // Operators create and inspect a cluster through nodes that are not ready yet.
    let early = [admin_service_server::SERVICE_NAME];
    let late = [
        access_service_server::SERVICE_NAME,
        account_service_server::SERVICE_NAME,
        channel_service_server::SERVICE_NAME,
        bot_trial_service_server::SERVICE_NAME,
        delivery_service_server::SERVICE_NAME,
        hook_service_server::SERVICE_NAME,
        invitation_service_server::SERVICE_NAME,
        privacy_service_server::SERVICE_NAME,
        // The node as a whole.
        "",
        agent_service_server::SERVICE_NAME,
        bot_service_server::SERVICE_NAME,
        contact_service_server::SERVICE_NAME,
        conversation_service_server::SERVICE_NAME,
        email_service_server::SERVICE_NAME,
        event_service_server::SERVICE_NAME,
        file_service_server::SERVICE_NAME,
        history_service_server::SERVICE_NAME,
        page_service_server::SERVICE_NAME,
        quality_service_server::SERVICE_NAME,
        roster_service_server::SERVICE_NAME,
        report_service_server::SERVICE_NAME,
        supervisor_service_server::SERVICE_NAME,
        visitor_service_server::SERVICE_NAME,
    ];
    let (mut ready, mut drained) = (driver.lifecycle().readiness(), driver.drain_deadline());
    loop {
        let mut stops = false;
        let not_drained = drained.borrow_and_update().is_none();
        let serving = *ready.borrow_and_update() && not_drained;
        for (names, serving) in [(&early[..], true), (&late[..], serving)] {
            let status = if serving {
                ServingStatus::Serving
            } else {
                ServingStatus::NotServing
            };
            for name in names {
                health.set_service_status(*name, status).await;
            }
        }
        tokio::select! {
            changed = ready.changed() => if changed.is_err() { return },
            changed = drained.changed() => if changed.is_err() { return },
            () = driver.lifecycle().stopped() => stops = true,
        }
        if stops {
            for name in early.iter().chain(&late) {
                let status = ServingStatus::NotServing;
                health.set_service_status(*name, status).await;
            }
            return;
        }
    }
}

/// Reflection (v1 and v1alpha) of the public API and health.
///
/// Built once per process: parsing descriptors dominates startup, and simulated nodes start often.
static REFLECTION: LazyLock<Result<Routes, tonic_reflection::server::Error>> =
    LazyLock::new(|| {
        let described = || {
            tonic_reflection::server::Builder::configure()
                .register_encoded_file_descriptor_set(meridian_proto::FILE_DESCRIPTOR_SET)
                .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        };
        Ok(Routes::new(described().build_v1()?).add_service(described().build_v1alpha()?))
    });

pub(super) async fn serve_clients(
    driver: Arc<Driver>,
    history: HistoryReader,
    reporting: Arc<Reporting>,
    (admins, visitors, conversations, files, email): (
        admin::AdminHandler,
        visitor::VisitorHandler,
        conversation::ConversationHandler,
        Arc<services::files::FileHandler>,
        Arc<services::email::EmailHandler>,
    ),
    (connections, response_limit): (BoxStream<'static, ClientConnection>, PerAddressLimit),
    (pages, web, call_limits, access): (PageServer, WebLayer, CallLimitLayer, Arc<AccessControl>),
) {
    let (health, health_service) = tonic_health::server::health_reporter();
    let reflection = match &*REFLECTION {
        Ok(reflection) => reflection.clone(),
        Err(e) => return tracing::error!(error = %e, "the descriptors in this program are broken"),
    };
    let healthy = report_health(driver.clone(), health);
    let accounts =
        services::accounts::AccountHandler::new(driver.clone(), access.clone(), pages.public_url());
    let channels = Arc::new(services::channels::ChannelHandler::new(
        driver.clone(),
        admins.delivery_handler().channel_gateway(),
        pages.public_url().map(str::to_owned),
    ));
    let services = reflection
        .add_service(health_service)
        .add_service(
            ChannelServiceServer::from_arc(channels.clone())
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            EmailServiceServer::from_arc(email.clone()).max_decoding_message_size(EMAIL_BYTES_MAX),
        )
        .add_service(
            FileServiceServer::from_arc(files.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            ConversationServiceServer::new(conversations)
                .max_decoding_message_size(CONVERSATION_BYTES_MAX),
        )
        .add_service(
            VisitorServiceServer::new(visitors).max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AgentServiceServer::new(agent::AgentHandler::new(driver.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            SupervisorServiceServer::new(supervisor::SupervisorHandler::new(
                driver.clone(),
                history.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AccountServiceServer::new(accounts).max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AccessServiceServer::new(services::access::AccessHandler::new(
                driver.clone(),
                history.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            EventServiceServer::new(services::events::EventHandler::new(
                driver.clone(),
                history.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            ReportServiceServer::new(services::reports::ReportHandler::new(
                driver.clone(),
                reporting.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            InvitationServiceServer::new(services::invitations::InvitationHandler::new(
                driver.clone(),
                reporting.clone(),
                pages.inviter(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            QualityServiceServer::new(services::quality::QualityHandler::new(
                driver.clone(),
                history.clone(),
                reporting.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            HistoryServiceServer::new(services::history::HistoryHandler::new(
                driver.clone(),
                history.clone(),
                reporting.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            PageServiceServer::new(services::pages::PageHandler::new(
                driver.clone(),
                history.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            ContactServiceServer::new(services::contacts::ContactHandler::new(
                driver.clone(),
                history.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            BotServiceServer::new(services::bot_turns::BotTurnHandler::new(
                driver.clone(),
                history.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            RosterServiceServer::new(services::roster::RosterHandler::new(driver.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            PrivacyServiceServer::new(services::privacy::PrivacyHandler::new(
                driver.clone(),
                history.clone(),
                files.clone(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            HookServiceServer::new(services::hooks::HookHandler::new(
                driver.clone(),
                history.clone(),
                admins.delivery_handler().hook_caller(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            BotTrialServiceServer::new(services::bot_trials::BotTrialHandler::new(
                driver.clone(),
                admins.delivery_handler().bot_caller(),
            ))
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            DeliveryServiceServer::from_arc(admins.delivery_handler())
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AdminServiceServer::new(admins)
                .max_decoding_message_size(ADMIN_BYTES_MAX)
                .max_encoding_message_size(ADMIN_BYTES_MAX),
        );
    let surveys = services::survey::SurveyHandler::new(driver.clone(), history.clone());
    let routes = surveys.add_route(services.prepare().into_axum_router());
    let routes = channels.add_route(routes);
    let visitor_calls = access.visitor_calls.clone();
    // Requests pass through the layers from top to bottom.
    let stack = ServiceBuilder::new()
        .map_request(|request: http::Request<Body>| request.map(axum::body::Body::new))
        .map_response(|response: Response| response.map(Body::new))
        .layer(from_fn_with_state(driver.clone(), serve_readiness))
        .layer(from_fn_with_state(Arc::new(pages), serve_pages))
        .map_request(|request: axum::extract::Request| request.map(Body::new))
        .layer(web)
        .layer(call_limits)
        .map_request(web::transcode_request)
        // The layers below use the body type of axum.
        .map_request(|request: http::Request<Body>| request.map(axum::body::Body::new))
        .map_response(|response: Response| response.map(Body::new))
        .layer(from_fn(metrics::measure_call))
        .map_response(add_stale_header(driver.clone()))
        .layer(from_fn_with_state(access, check_access))
        .layer(from_fn_with_state(visitor_calls, limit_visitor_calls))
        .map_request(limit_lists)
        .service(email.add_route(files.add_routes(routes)));
    let writes = driver.write_queue().clone();
    let stopped = async move { driver.lifecycle().stopped().await };
    tokio::join!(
        serve_http(stack, connections, response_limit, Some(writes), stopped),
        healthy
    );
}
