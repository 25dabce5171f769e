//! Fuzzes the input of the web pages: paths, cookies, origins, public keys and visitors' tokens.

use meridian_core::model::Widget;
use meridian_identity::credentials::visitor_jwt::{parse_public_key, verify_visitor};
use meridian_rpc::origins::normalize_pattern;
use meridian_time::UtcTime;
use meridian_web::cookies::WebPage;
use tonic::codegen::http::{HeaderMap, HeaderValue, header};

const PUBLIC_KEY: &str = include_str!("../corpus/pages/public-key");
/// A token for visitor `jo` of widget `shop`. The private key was discarded.
const TOKEN: &[u8] = include_bytes!("../corpus/pages/token");

/// Gives the input to every parser. Accepted text must be safe in a header, and forge no identity.
pub fn pages(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let is_safe = |text: &str| !text.contains([';', ',', ' ', '"', '\'', '<', '*', '=', '\n']);
    if let Some((WebPage::Embed(widget), rest)) = WebPage::split_path(&text) {
        assert!(is_safe(widget), "{widget}");
        assert_eq!(format!("/embed/{widget}{rest}"), text);
    }
    if let Ok(origin) = normalize_pattern(&text) {
        assert!(is_safe(&origin.replacen("://*.", "://", 1)), "{origin}");
    }
    if let Ok(line) = HeaderValue::from_bytes(data) {
        let mut request = HeaderMap::from_iter([(header::COOKIE, line)]);
        assert_eq!(WebPage::Desk.read_token(&request), None);
        request.insert("sec-fetch-site", HeaderValue::from_static("same-origin"));
        if let Some(token) = WebPage::Desk.read_token(&request) {
            assert!(text.contains(&format!("__Host-desk={token}")) && !token.contains(';'));
        }
    }
    let mut widget = Widget {
        id: "shop".into(),
        public_keys: vec![PUBLIC_KEY.into()],
        ..Default::default()
    };
    if let Ok(visitor) = verify_visitor(data, &widget, UtcTime::EPOCH) {
        assert_eq!(visitor.sub, "jo");
    }
    if parse_public_key(&text).is_some() {
        // A point that is not on the curve must not disable the other keys.
        widget.public_keys.insert(0, text.into_owned());
        let visitor = verify_visitor(TOKEN, &widget, UtcTime::EPOCH).map(|claims| claims.sub);
        assert_eq!(visitor.as_deref(), Ok("jo"));
    }
}
