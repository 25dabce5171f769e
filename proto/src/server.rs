//! Lets generic code configure the generated server of any public service.

use tonic::server::NamedService;

use crate::livechat::v1::*;

/// The generated server of a public service.
pub trait GrpcServer: NamedService {
    /// Rejects requests that are larger than `bytes_max`.
    fn limit_requests(self, bytes_max: usize) -> Self;
}

macro_rules! impl_grpc_server {
    ($($module:ident::$server:ident),*) => {$(
        impl<T> GrpcServer for $module::$server<T> {
            fn limit_requests(self, bytes_max: usize) -> Self {
                self.max_decoding_message_size(bytes_max)
            }
        }
    )*};
}

include!(concat!(env!("OUT_DIR"), "/servers.rs"));
