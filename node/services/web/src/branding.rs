//! Serves the branding that needs no credential: the settings of a widget's button, and images.

use std::collections::BTreeSet;

use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use meridian_admission::access::widget::find_widget;
use meridian_core::model::Widget;
use meridian_engine::colors::choose_label_color;
use meridian_engine::driver::Driver;
use meridian_engine::images::{InlineImage, find_inline_image, is_remote};
use meridian_rpc::origins::normalize_website;
use meridian_rpc::status::{not_found, permission_denied};
use serde_json::{Value, json};
use tonic::Status;

use crate::assets::serve_module;
use crate::errors::error_json;
use crate::invitations::describe_rules;
use crate::origins::is_listed;

/// Lets any page show an image, but keeps browsers from opening an SVG as a document.
const IMAGE_HEADERS: [(&str, &str); 5] = [
    ("cache-control", "public, max-age=3600"),
    ("content-disposition", "attachment"),
    (
        "content-security-policy",
        "default-src 'none'; style-src 'unsafe-inline'; sandbox",
    ),
    ("cross-origin-resource-policy", "cross-origin"),
    ("x-content-type-options", "nosniff"),
];

/// Serves the colour and the texts of a widget's button, and the nodes' URLs, to its websites.
///
/// The response is a module, because a website's policy may allow our scripts but not `fetch`.
/// An error is a module too, so that the loader can print its message on any website.
pub(super) fn serve_launcher(
    driver: &Driver,
    widget: &str,
    nodes: &BTreeSet<String>,
    version: &str,
    request: &HeaderMap,
) -> Response {
    let origin = request.get(header::ORIGIN);
    let origin = origin.map(|origin| origin.to_str().unwrap_or("null"));

    let launcher =
        find_widget(driver, widget).and_then(|widget| describe_launcher(&widget, origin, version));
    let (value, caching) = match launcher {
        Ok(mut launcher) => {
            if !nodes.is_empty() {
                launcher["nodes"] = json!(nodes);
            }
            (launcher.to_string(), "private, max-age=60")
        }
        Err(status) => (error_json(&status), "no-store"),
    };
    serve_module(&value, caching)
}

fn describe_launcher(
    widget: &Widget,
    origin: Option<&str>,
    version: &str,
) -> Result<Value, Status> {
    if let Some(origin) = origin.filter(|origin| !is_listed(&widget.origins, origin)) {
        let id = &widget.id;
        return Err(permission_denied(match normalize_website(origin) {
            Ok(_) => format!(
                "the widget '{id}' does not allow {origin}; add it to the widget's `origins`"
            ),
            Err(error) => format!("the widget '{id}' cannot work here: {origin} {error}"),
        }));
    }

    let texts = widget.texts.iter();
    let texts =
        texts.map(|text| json!({"language": text.language, "key": text.key, "text": text.text}));
    let mut launcher = json!({"color": widget.color, "texts": Vec::from_iter(texts)});

    if !widget.color.is_empty() {
        launcher["ink"] = choose_label_color(&widget.color).into();
    }
    if !widget.invitations.is_empty() {
        launcher["invitations"] = describe_rules(widget, version);
    }
    Ok(launcher)
}

/// Serves a logo or a picture that the configuration holds as a `data:` URL.
pub(super) fn serve_image(driver: &Driver, path: &str) -> Result<Response, Status> {
    let url = find_inline_image(&driver.state(), path);
    let image = url.and_then(|url| InlineImage::decode(&url).ok());
    let image = image.ok_or_else(|| not_found("path", "image", path))?;

    let media_type = [(header::CONTENT_TYPE, image.media_type)];
    Ok((IMAGE_HEADERS, media_type, image.content).into_response())
}

/// Returns true if another server holds the picture of any agent.
pub(super) fn has_remote_pictures(driver: &Driver) -> bool {
    let state = driver.state();

    state
        .agents()
        .values()
        .any(|agent| is_remote(&agent.config.picture))
}
