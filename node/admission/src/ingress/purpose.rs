//! Tells from a request's head what a client uses its connection for.

use tonic::codegen::http::Request;

use super::pings::WIDGET_PREFIX;
use super::proxies::FORWARDED_FOR;

/// The purpose of a request, as far as it matters to the limit on connections.
#[derive(Clone, Copy, Default)]
pub(super) struct RequestPurpose {
    /// True if a browser fetches a script that a website needs while its chat is closed.
    pub(super) is_page_view: bool,
    /// True if the request belongs to a widget, and so cannot be the staff's.
    pub(super) is_widget: bool,
}

impl RequestPurpose {
    pub(super) fn from_request<B>(request: &Request<B>) -> Self {
        let path = request.uri().path();
        let in_widget = path.strip_prefix(WIDGET_PREFIX);
        let is_script = match in_widget {
            Some(rest) => matches!(rest.split_once('/'), Some((_, "launcher" | "invitation"))),
            None => path == "/widget.js" || path.starts_with("/assets/"),
        };
        // A proxy, trusted or not, will use its connection for the next client.
        let is_forwarded = request.headers().contains_key(FORWARDED_FOR);

        Self {
            is_page_view: is_script && !is_forwarded,
            is_widget: in_widget.is_some(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scripts_of_a_closed_chat_are_page_views() {
        for (path, expected) in [
            ("/widget.js?widget=shop", true),
            ("/embed/shop/launcher", true),
            ("/embed/shop/invitation?action=draw", true),
            ("/assets/1/invitation/main.js", true),
            ("/embed/launcher", false),
            ("/embed/shop/node", false),
            ("/desk", false),
            ("/livechat.v1.VisitorService/StartChat", false),
        ] {
            let purpose = RequestPurpose::from_request(&Request::get(path).body(()).unwrap());
            assert_eq!(purpose.is_page_view, expected, "{path}");
        }
    }

    #[test]
    fn a_proxy_makes_no_page_views() {
        let request = Request::get("/widget.js").header(FORWARDED_FOR, "192.0.2.1");
        assert!(!RequestPurpose::from_request(&request.body(()).unwrap()).is_page_view);
    }
}
