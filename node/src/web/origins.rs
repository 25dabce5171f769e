//! What keeps pages of others out. A browser sends what any page tells it to, with the certificate of whoever sits before it, and
//! only hides the answer; so pages that may not call are refused, before anything is asked of anybody.

use std::sync::Arc;
use std::time::Duration;

use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::uri::Authority;
use tonic::codegen::http::{HeaderName, HeaderValue, Method, Request, header};
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

use super::settings::ANY;
use crate::env::Network;
use crate::metrics;
use crate::services::not_allowed;

/// What a page may read beside the message: how a call of gRPC-web ended, when to try again, and how old an answer is.
const SHOWN: [HeaderName; 5] = [
    Status::GRPC_STATUS,
    Status::GRPC_MESSAGE,
    Status::GRPC_STATUS_DETAILS,
    header::RETRY_AFTER,
    HeaderName::from_static(crate::node::STALE_HEADER),
];
/// How long a browser need not ask again whether a page may call.
const ASKED_EVERY: Duration = Duration::from_secs(2 * 60 * 60);

/// Which pages may call.
pub(super) struct Origins {
    allowed: Vec<HeaderValue>,
    /// There where nobody is asked who they are.
    unasked: Option<Arc<dyn Network>>,
}

impl Origins {
    pub(super) fn new(allowed: Vec<HeaderValue>, unasked: Option<Arc<dyn Network>>) -> Self {
        Self { allowed, unasked }
    }

    fn any(&self) -> bool {
        self.allowed.iter().any(|allowed| allowed == ANY)
    }

    /// Tells browsers which pages may call and read the answer. Nothing that a browser has of its own accord counts for a page of
    /// another origin, neither a certificate nor a cookie: it shows a token.
    pub(super) fn cors(&self) -> CorsLayer {
        let allowed = match self.any() {
            true => AllowOrigin::any(),
            false => AllowOrigin::list(self.allowed.iter().cloned()),
        };
        CorsLayer::new()
            .allow_origin(allowed)
            .allow_methods([Method::GET, Method::POST])
            .allow_headers(AllowHeaders::mirror_request())
            .expose_headers(SHOWN)
            .max_age(ASKED_EVERY)
    }

    /// Refuses pages that may not call.
    pub(super) fn admit(&self, request: &Request<Body>) -> Result<(), Status> {
        let text = |name| request.headers().get(name)?.to_str().ok();
        let called = request.uri().authority().map(Authority::as_str);
        let called = called.or_else(|| text(header::HOST)).unwrap_or_default();
        // Where nobody is asked, the node is reached from its own machine alone. A page could have its own name lead there, and
        // would then be of the node's own address; but not by the machine's.
        let host = called.parse::<Authority>();
        if let (Some(network), Ok(host)) = (&self.unasked, &host)
            && !network.is_private(host.host())
        {
            return Err(refused(format!(
                "nobody is asked here who they are, so call 127.0.0.1 or localhost and not '{}'; or have the node ask (--check-access)",
                host.host()
            )));
        }
        let foreign = match text(header::ORIGIN) {
            Some(origin) => {
                let own = origin
                    .split_once("://")
                    .is_some_and(|(_, own)| own == called);
                !own && !self.allowed.iter().any(|allowed| allowed == origin)
            }
            // A picture or a link has no origin, but browsers tell of the page it is in.
            None => matches!(text(SITE), Some("cross-site" | "same-site")),
        };
        if foreign && !self.any() {
            return Err(refused(
                "this page may not call the node: start it with the page's origin (--web-origins)",
            ));
        }
        Ok(())
    }
}

/// See Fetch Metadata, section 2.3.
const SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

fn refused(why: impl Into<String>) -> Status {
    metrics::observe_rejection("call", "origin");
    not_allowed(why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::Environment;

    fn admits(origins: &Origins, headers: &[(&str, &str)]) -> bool {
        let mut request = Request::post("/livechat.v1.VisitorService/StartChat");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Body::empty()).expect("a request");
        origins.admit(&request).is_ok()
    }

    #[test]
    fn only_pages_that_were_named_and_its_own_may_call() {
        let (host, page) = (("host", "chat.example.com"), "https://www.example.com");
        let named = Origins::new(vec![HeaderValue::from_static(page)], None);
        assert!(admits(&named, &[host]), "no browser");
        assert!(admits(&named, &[host, ("origin", page)]));
        assert!(admits(
            &named,
            &[host, ("origin", "https://chat.example.com")]
        ));
        assert!(admits(&named, &[host, ("sec-fetch-site", "same-origin")]));
        for foreign in [
            ("origin", "https://www.example.com.evil.example"),
            ("origin", "null"),
            ("sec-fetch-site", "cross-site"),
        ] {
            assert!(!admits(&named, &[host, foreign]), "{foreign:?}");
            let any = Origins::new(vec![HeaderValue::from_static(ANY)], None);
            assert!(admits(&any, &[host, foreign]), "{foreign:?}");
        }
    }

    #[test]
    fn where_nobody_is_asked_no_name_of_others_leads_in() {
        let here = Origins::new(Vec::new(), Some(Environment::real().network));
        for host in ["127.0.0.1:7001", "localhost:7001", "[::1]:7001"] {
            assert!(admits(&here, &[("host", host)]), "{host}");
        }
        let evil = [
            ("host", "evil.example:7001"),
            ("origin", "http://evil.example:7001"),
        ];
        assert!(!admits(&here, &evil));
    }
}
