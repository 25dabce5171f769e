//! The services that commands call, with their limits on the size of a response.

use meridian_proto::livechat::v1 as api;
use tonic::transport::Channel;

/// Maximum response size. It fits a page of 1000 agents or a large configuration.
const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The generated client of a gRPC service.
pub trait ServiceClient: 'static {
    /// Creates a client that sends its calls over `channel`.
    fn from_channel(channel: Channel) -> Self;
}

/// Implements [`ServiceClient`] for each type. A type without a limit keeps tonic's default.
macro_rules! service_clients {
    ($($client:ty $(=> $limit:expr)?,)*) => {$(
        impl ServiceClient for $client {
            fn from_channel(channel: Channel) -> Self {
                Self::new(channel)$(.max_decoding_message_size($limit))?
            }
        }
    )*};
}

service_clients! {
    api::access_service_client::AccessServiceClient<Channel>,
    api::account_service_client::AccountServiceClient<Channel>,
    api::admin_service_client::AdminServiceClient<Channel> => MESSAGE_BYTES_MAX,
    api::agent_service_client::AgentServiceClient<Channel>,
    api::bot_test_service_client::BotTestServiceClient<Channel>,
    api::channel_service_client::ChannelServiceClient<Channel>,
    api::contact_service_client::ContactServiceClient<Channel>,
    api::delivery_service_client::DeliveryServiceClient<Channel>,
    api::email_service_client::EmailServiceClient<Channel>,
    api::event_service_client::EventServiceClient<Channel>,
    api::file_service_client::FileServiceClient<Channel>,
    api::history_service_client::HistoryServiceClient<Channel>,
    api::hook_service_client::HookServiceClient<Channel>,
    api::invitation_service_client::InvitationServiceClient<Channel>,
    api::plan_service_client::PlanServiceClient<Channel> => MESSAGE_BYTES_MAX,
    api::privacy_service_client::PrivacyServiceClient<Channel>,
    api::report_service_client::ReportServiceClient<Channel> => usize::MAX,
    api::supervisor_service_client::SupervisorServiceClient<Channel> => MESSAGE_BYTES_MAX,
    api::topic_service_client::TopicServiceClient<Channel>,
    api::visitor_service_client::VisitorServiceClient<Channel>,
    tonic_health::pb::health_client::HealthClient<Channel>,
}
