//! Serves the files of the web pages, with their cache and security headers.
//!
//! The files are the bundle in `node/helpdesk/bundle`. docs/internals/serving.md describes the
//! placeholders of its HTML files.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use flate2::Compression;
use flate2::write::GzEncoder;
use meridian_environment::settings::web::PageFiles;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use crate::failover::NodeOrigins;

/// Content types by extension. HTML is absent, because it must never be served without its policy.
const CONTENT_TYPES: [(&str, &str); 7] = [
    (".js", "text/javascript; charset=utf-8"),
    (".css", "text/css; charset=utf-8"),
    (".svg", "image/svg+xml"),
    (".png", "image/png"),
    (".woff2", "font/woff2"),
    (".txt", "text/plain; charset=utf-8"),
    (".d.ts", "text/plain; charset=utf-8"),
];

/// The part of the content security policy that all pages share.
const POLICY: &str = "default-src 'none'; media-src blob:; font-src 'self'; \
    base-uri 'none'; form-action 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Maximum number of finished pages that are kept. Each change of the settings can add some.
const FINISHED_PAGES_MAX: usize = 128;

/// The settings that shape a page's HTML and its security headers.
#[derive(Default)]
pub(super) struct DocumentOptions {
    /// The websites that may frame the page.
    pub(super) origins: Vec<String>,
    /// The other nodes that the page may use.
    pub(super) failover: NodeOrigins,
    /// True if the page may frame the other nodes.
    pub(super) frames_nodes: bool,
    /// True if the page may frame the widget's preview.
    pub(super) frames_preview: bool,
    /// True if the page must call no server, not even its own node.
    pub(super) forbids_calls: bool,
    pub(super) has_oidc: bool,
    /// True if a person can ask for a sign-in link by email.
    pub(super) emails_links: bool,
    /// True if the page shows images from other servers.
    pub(super) has_remote_images: bool,
}

struct Asset {
    plain: Bytes,
    gzip: OnceLock<Option<Bytes>>,
}

impl Asset {
    fn new(plain: impl Into<Bytes>) -> Self {
        Self {
            plain: plain.into(),
            gzip: OnceLock::new(),
        }
    }

    fn to_response(&self, request: &HeaderMap, content_type: &str, caching: &str) -> Response {
        let headers = [
            ("content-type", content_type),
            ("cache-control", caching),
            ("vary", "accept-encoding"),
            ("x-content-type-options", "nosniff"),
            // Cross-origin isolated websites load only resources that opt in.
            ("cross-origin-resource-policy", "cross-origin"),
        ];
        if accepts_gzip(request)
            && let Some(gzip) = self.gzip.get_or_init(|| compress_asset(&self.plain))
        {
            return (headers, [(header::CONTENT_ENCODING, "gzip")], gzip.clone()).into_response();
        }
        (headers, self.plain.clone()).into_response()
    }
}

/// Returns `None` if compression saves nothing.
fn compress_asset(plain: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(plain).ok()?;
    let gzip = encoder.finish().ok()?;
    (gzip.len() < plain.len()).then(|| gzip.into())
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let codings = request
        .get(header::ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    codings.unwrap_or_default().split(',').any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
        name.trim() == "gzip" && weight.trim().trim_start_matches("q=").parse() != Ok(0.0)
    })
}

/// One version of all files.
pub(super) struct Assets {
    /// A hash of all names and contents.
    pub(super) version: String,
    files: BTreeMap<String, Asset>,
    /// The HTML of each page, by its folder.
    documents: BTreeMap<String, String>,
    /// The pages that were served, by their whole HTML, so that each is compressed only once.
    finished_pages: Mutex<BTreeMap<Bytes, Arc<Asset>>>,
}

impl Assets {
    pub(super) fn new(files: PageFiles) -> Self {
        let mut hash = Sha256::new();
        for (name, content) in &files {
            hash.update(Sha256::digest(name));
            hash.update(Sha256::digest(content));
        }
        let version = URL_SAFE_NO_PAD.encode(&hash.finalize()[..9]);
        let documents = files.iter().filter_map(|(name, content)| {
            let folder = name.strip_suffix("/index.html")?;
            let html = String::from_utf8_lossy(content);
            let html = html.replace("{{assets}}", &format!("/assets/{version}"));
            Some((folder.to_owned(), html))
        });
        Self {
            documents: documents.collect(),
            finished_pages: Mutex::default(),
            files: files
                .into_iter()
                .map(|(name, content)| (name, Asset::new(content)))
                .collect(),
            version,
        }
    }

    /// Serves `VERSION/NAME`. Returns `None` for another version, so that a page never mixes two.
    pub(super) fn serve_versioned(&self, path: &str, request: &HeaderMap) -> Option<Response> {
        let name = path.strip_prefix(&self.version)?.strip_prefix('/')?;
        let response = self.serve_file(name, request, "public, max-age=31536000, immutable")?;

        // A page whose node has failed loads its remaining modules from another.
        Some(([("access-control-allow-origin", "*")], response).into_response())
    }

    /// Serves the script that websites embed. Its address has no version, so browsers keep it only
    /// for a few minutes. That spares most page views of a visit a connection to every node.
    pub(super) fn serve_loader(&self, request: &HeaderMap) -> Option<Response> {
        let tag = format!("W/\"{}\"", self.version);
        let mut response = self.serve_file("widget.js", request, "public, max-age=300")?;
        if request
            .get(header::IF_NONE_MATCH)
            .is_some_and(|cached| *cached == tag)
        {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            *response.body_mut() = Default::default();
        }
        let headers = [("etag", tag.as_str()), ("access-control-allow-origin", "*")];
        Some((headers, response).into_response())
    }

    /// Serves the type definitions of the calls that a website can make.
    pub(super) fn serve_types(&self, request: &HeaderMap) -> Option<Response> {
        self.serve_file("meridian-chat.d.ts", request, "no-cache")
    }

    fn serve_file(&self, name: &str, request: &HeaderMap, caching: &str) -> Option<Response> {
        let (_, content_type) = CONTENT_TYPES.iter().find(|(end, _)| name.ends_with(end))?;
        Some(
            self.files
                .get(name)?
                .to_response(request, content_type, caching),
        )
    }

    /// Serves a page's HTML.
    pub(super) fn serve_document(
        &self,
        folder: &str,
        options: &DocumentOptions,
        request: &HeaderMap,
    ) -> Option<Response> {
        let html = self.documents.get(folder)?;
        let html = html.replace("{{oidc}}", &options.has_oidc.to_string());
        let html = html.replace("{{links}}", &options.emails_links.to_string());
        let NodeOrigins { nodes, public } = &options.failover;
        let sources: String = nodes.iter().flat_map(|node| [" ", node.as_str()]).collect();
        let html = html.replace("{{nodes}}", sources.trim_start());
        let html = html.replace("{{public}}", public);
        let (scripts, styles) = (hash_inline(&html, "script"), hash_inline(&html, "style"));
        let origins = options.origins.join(" ");
        let ancestors = if origins.is_empty() {
            "'none'"
        } else {
            &origins
        };
        // Few image servers opt in to `require-corp`. `credentialless` asks them without cookies.
        let (images, embedder) = if options.has_remote_images {
            (" https:", "credentialless")
        } else {
            ("", "require-corp")
        };
        let frames = if options.frames_nodes && !sources.is_empty() {
            format!("frame-src{sources}; ")
        } else if options.frames_preview {
            "frame-src 'self'; ".to_owned()
        } else {
            String::new()
        };
        let callees = if options.forbids_calls {
            "'none'".to_owned()
        } else {
            format!("'self'{sources}")
        };
        let policy = format!(
            "{POLICY}; connect-src {callees}; img-src 'self' blob: data:{images}{sources}; \
             script-src 'self'{sources}{scripts}; style-src 'self'{styles}; \
             {frames}frame-ancestors {ancestors}"
        );
        let headers = [
            ("content-security-policy", policy.as_str()),
            ("cross-origin-embedder-policy", embedder),
            ("cross-origin-opener-policy", "same-origin"),
            ("referrer-policy", "same-origin"),
        ];
        let page = self.keep_page(html.into());
        let response = page.to_response(request, "text/html; charset=utf-8", "no-cache");
        Some((headers, response).into_response())
    }

    /// Returns the asset that all requests for this HTML share.
    fn keep_page(&self, html: Bytes) -> Arc<Asset> {
        let mut pages = self.finished_pages.lock();
        if let Some(page) = pages.get(&html) {
            return page.clone();
        }
        if pages.len() >= FINISHED_PAGES_MAX {
            pages.clear();
        }

        let page = Arc::new(Asset::new(html.clone()));
        pages.insert(html, page.clone());
        page
    }
}

/// Reads all regular files below `root`. Rejects the pages' sources, which no browser can load.
pub(super) fn read_page_files(root: &Path) -> io::Result<PageFiles> {
    let (mut files, mut folders) = (PageFiles::new(), vec![String::new()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root.join(&folder))? {
            let entry = entry?;
            let name = format!("{folder}{}", entry.file_name().display());
            if entry.file_type()?.is_dir() {
                folders.push(name + "/");
            } else if entry.file_type()?.is_file() {
                files.insert(name, std::fs::read(entry.path())?);
            }
        }
    }
    if files.contains_key("shared/api.js") {
        return Err(io::Error::other(
            "this directory holds the pages' sources; run `npm run bundle`, and name \
             node/helpdesk/bundle instead",
        ));
    }
    Ok(files)
}

/// Returns the policy sources that allow the page's inline elements named `tag`.
fn hash_inline(html: &str, tag: &str) -> String {
    let (open, close) = (format!("<{tag}"), format!("</{tag}>"));
    let sources = html.split(&close).filter_map(|part| {
        let (_, content) = part.split_once(&open)?.1.split_once('>')?;
        let hash = STANDARD.encode(Sha256::digest(content));
        (!content.is_empty()).then(|| format!(" 'sha256-{hash}'"))
    });
    sources.collect()
}

/// Serves a JSON value as a module that any website may import.
pub(super) fn serve_module(value: &str, caching: &'static str) -> Response {
    let headers = [
        ("access-control-allow-origin", "*"),
        ("cache-control", caching),
        ("content-type", "text/javascript; charset=utf-8"),
        ("cross-origin-resource-policy", "cross-origin"),
        ("vary", "origin"),
        ("x-content-type-options", "nosniff"),
    ];
    (headers, format!("export default {value}")).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_files(files: &[(&str, &str)]) -> PageFiles {
        files
            .iter()
            .map(|&(name, text)| (name.into(), text.into()))
            .collect()
    }

    #[test]
    fn policy_allows_exactly_the_inline_scripts() {
        let html = "<script src=x></script><script type=module>abc</script>";
        let assets = Assets::new(build_files(&[("desk/index.html", html)]));
        let page = assets
            .serve_document("desk", &DocumentOptions::default(), &HeaderMap::new())
            .unwrap();
        let policy = page.headers()["content-security-policy"].to_str().unwrap();
        let scripts = "script-src 'self' 'sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=';";
        assert!(policy.contains(scripts), "{policy}");
    }

    #[tokio::test]
    async fn a_page_is_compressed_once_for_each_of_its_settings() {
        let html = "{{public}} ".repeat(100);
        let assets = Assets::new(build_files(&[("embed/index.html", html.as_str())]));
        let request = HeaderMap::from_iter([(header::ACCEPT_ENCODING, "gzip".parse().unwrap())]);
        let serve = |shop: usize| {
            let options = DocumentOptions {
                failover: NodeOrigins {
                    nodes: [].into(),
                    public: format!("https://shop-{shop}.example"),
                },
                ..DocumentOptions::default()
            };
            let page = assets.serve_document("embed", &options, &request).unwrap();
            axum::body::to_bytes(page.into_body(), usize::MAX)
        };

        let first = serve(0).await.unwrap();
        assert_ne!(serve(1).await.unwrap(), first);
        assert_eq!(serve(0).await.unwrap().as_ptr(), first.as_ptr());

        for shop in 0..=FINISHED_PAGES_MAX {
            serve(shop).await.unwrap();
        }
        assert!(assets.finished_pages.lock().len() <= FINISHED_PAGES_MAX);
    }

    #[test]
    fn serves_neither_other_versions_nor_templates() {
        let build = |text| Assets::new(build_files(&[("a.js", text), ("a/index.html", "")]));
        let (old, new) = (build("1"), build("2"));
        let serve =
            |version, name| new.serve_versioned(&format!("{version}/{name}"), &HeaderMap::new());
        assert!(serve(&new.version, "a.js").is_some());
        assert!(serve(&old.version, "a.js").is_none());
        assert!(serve(&new.version, "a/index.html").is_none());
        assert!(serve(&new.version, "a/../a.js").is_none());
    }

    #[test]
    fn the_sources_are_rejected_with_the_way_to_their_bundle() {
        let helpdesk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../helpdesk");

        let error = read_page_files(&helpdesk.join("pages")).unwrap_err();
        assert!(error.to_string().contains("npm run bundle"), "{error}");
        let bundle = read_page_files(&helpdesk.join("bundle")).unwrap();
        assert!(bundle.contains_key("desk/index.html"));
    }

    #[test]
    fn compresses_only_on_request() {
        for (codings, expected) in [
            ("br, gzip", true),
            ("gzip;q=0.5", true),
            ("gzip; q=0", false),
            ("br", false),
        ] {
            let request =
                HeaderMap::from_iter([(header::ACCEPT_ENCODING, codings.parse().unwrap())]);
            assert_eq!(accepts_gzip(&request), expected, "{codings}");
        }
    }
}
