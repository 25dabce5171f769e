//! A mock S3 server on loopback HTTP, with the operations that backups need.
//!
//! Every request must have a valid AWS Signature Version 4 that also covers its body.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};

use aws_lc_rs::{digest, hmac};
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::Response;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// The only valid access key id.
pub const KEY_ID: &str = "backup-writer";
/// The secret for [`KEY_ID`].
pub const SECRET: &str = "a/secret+that=stays";
/// The only bucket.
pub const BUCKET: &str = "kept";

/// The contents and injected faults of the store.
#[derive(Default)]
pub struct MockS3State {
    /// Objects by key.
    pub objects: BTreeMap<String, Bytes>,
    /// Parts of uploads that are neither complete nor aborted.
    pub uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    /// Number of uploads started.
    pub uploads_started: u32,
    /// True if the responses to part uploads hang forever.
    pub silent: bool,
    /// True if the next upload completes but returns an error.
    pub swallow_completion: bool,
}

type SharedS3State = Arc<(Mutex<MockS3State>, watch::Sender<usize>)>;

/// A mock S3 server. It has its own runtime, so that it can simulate a machine crash.
pub struct MockS3 {
    /// `None` after shutdown.
    runtime: Option<Runtime>,
    address: SocketAddr,
    shared: SharedS3State,
    parts: watch::Receiver<usize>,
}

impl MockS3 {
    /// Starts a server with an empty bucket.
    pub fn start() -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let (parts_sender, parts) = watch::channel(0);
        let shared: SharedS3State = Arc::new((Mutex::default(), parts_sender));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let app = axum::Router::new()
            .fallback(serve_s3)
            .with_state(shared.clone());
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).unwrap();
            axum::serve(listener, app).await.unwrap();
        });
        Self {
            runtime: Some(runtime),
            address,
            shared,
            parts,
        }
    }

    /// Returns the endpoint URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Locks and returns the store's state.
    pub fn lock_state(&self) -> MutexGuard<'_, MockS3State> {
        self.shared.0.lock().unwrap()
    }

    /// Waits until `count` parts have been received.
    pub async fn wait_for_parts(&self, count: usize) {
        let mut parts = self.parts.clone();
        parts.wait_for(|parts| *parts >= count).await.unwrap();
    }

    /// Closes its port and every connection at once.
    pub fn crash(self) {
        drop(self);
    }

    /// Configures a command to use this store.
    pub fn configure_command(&self, command: &mut Command) {
        set_s3_env(command, &self.url(), KEY_ID, SECRET);
    }
}

impl Drop for MockS3 {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Sets a command's S3 endpoint and credentials. Clears inherited proxy, region and session
/// settings.
pub fn set_s3_env(command: &mut Command, url: &str, key_id: &str, secret: &str) {
    let all = std::env::vars_os().map(|(name, _)| name);
    for name in all.filter(|n| n.to_string_lossy().to_uppercase().ends_with("_PROXY")) {
        command.env_remove(name);
    }
    for name in ["AWS_REGION", "AWS_SESSION_TOKEN"] {
        command.env_remove(name);
    }
    command
        .env("AWS_ENDPOINT_URL", url)
        .env("AWS_ACCESS_KEY_ID", key_id)
        .env("AWS_SECRET_ACCESS_KEY", secret);
}

fn error_response(status: StatusCode, code: &str) -> Response {
    let body = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Error><Code>{code}</Code><Message>As {code} says.</Message></Error>"
    );
    build_response(status, body)
}

fn build_response(status: StatusCode, body: impl Into<Body>) -> Response {
    let response = Response::builder().status(status);
    response.body(body.into()).unwrap()
}

fn hex(bytes: impl AsRef<[u8]>) -> String {
    bytes.as_ref().iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

fn sha256(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes))
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers
        .get(name)
        .map_or("", |value| value.to_str().unwrap())
}

/// Verifies a request's signature, which must cover the required headers and the body.
fn verify_signature(
    method: &Method,
    path: &str,
    query: &str,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<(), &'static str> {
    let given = header_text(headers, "authorization").strip_prefix("AWS4-HMAC-SHA256 ");
    let given = given.ok_or("AccessDenied")?;
    let field = |name: &str| {
        let mut fields = given
            .split(',')
            .filter_map(|part| part.trim().split_once('='));
        fields.find(|(n, _)| *n == name).map(|(_, value)| value)
    };
    let (key_id, scope) = field("Credential")
        .and_then(|c| c.split_once('/'))
        .ok_or("AccessDenied")?;
    if key_id != KEY_ID {
        return Err("InvalidAccessKeyId");
    }
    let names = field("SignedHeaders").ok_or("AccessDenied")?;
    let must = ["host", "x-amz-content-sha256", "x-amz-date"];
    if !must.iter().all(|name| names.split(';').any(|n| n == *name)) {
        return Err("AccessDenied");
    }
    if header_text(headers, "x-amz-content-sha256") != sha256(body) {
        return Err("XAmzContentSHA256Mismatch");
    }
    let mut pairs: Vec<String> = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            if pair.contains('=') {
                pair.to_owned()
            } else {
                format!("{pair}=")
            }
        })
        .collect();
    pairs.sort();
    let lines: String = names
        .split(';')
        .map(|name| format!("{name}:{}\n", header_text(headers, name).trim()))
        .collect();
    let canonical_request = format!(
        "{method}\n{path}\n{}\n{lines}\n{names}\n{}",
        pairs.join("&"),
        sha256(body)
    );
    let date = header_text(headers, "x-amz-date");
    let to_sign = format!(
        "AWS4-HMAC-SHA256\n{date}\n{scope}\n{}",
        sha256(canonical_request.as_bytes())
    );
    let hmac = |key: &[u8], data: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data.as_bytes())
            .as_ref()
            .to_vec()
    };
    let secret = format!("AWS4{SECRET}").into_bytes();
    let key = scope.split('/').fold(secret, |key, part| hmac(&key, part));
    match field("Signature") == Some(&hex(hmac(&key, &to_sign))) {
        true => Ok(()),
        false => Err("SignatureDoesNotMatch"),
    }
}

async fn serve_s3(State(shared): State<SharedS3State>, request: Request) -> Response {
    let query = request.uri().query().unwrap_or_default();
    let is_part = query.contains("partNumber=");
    let answer = handle_s3_request(&shared, request).await;
    let silent = shared.0.lock().unwrap().silent;
    if silent && is_part {
        std::future::pending::<()>().await;
    }
    answer
}

async fn handle_s3_request(shared: &SharedS3State, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let Ok(body) = axum::body::to_bytes(body, 64 << 20).await else {
        return error_response(StatusCode::BAD_REQUEST, "IncompleteBody");
    };
    let (path, query) = (head.uri.path(), head.uri.query().unwrap_or_default());
    if let Err(code) = verify_signature(&head.method, path, query, &head.headers, &body) {
        return error_response(StatusCode::FORBIDDEN, code);
    }
    let (bucket, key) = path[1..].split_once('/').unwrap_or((&path[1..], ""));
    if bucket != BUCKET {
        return error_response(StatusCode::NOT_FOUND, "NoSuchBucket");
    }
    let parameter = |name: &str| {
        let pairs = query
            .split('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let mut named = pairs.filter(|(n, _)| *n == name);
        named.next().map(|(_, value)| value.replace("%2F", "/"))
    };
    let mut state = shared.0.lock().unwrap();
    let upload = parameter("uploadId");
    match (head.method.as_str(), key) {
        ("GET", "") => list_objects(
            &state,
            &parameter("prefix").unwrap_or_default(),
            parameter("delimiter"),
        ),
        ("GET" | "HEAD", key) => {
            get_object(&state, key, &head.headers, head.method == Method::HEAD)
        }
        ("POST", _) if parameter("uploads").is_some() => {
            state.uploads_started += 1;
            let id = format!("upload-{}", state.uploads_started);
            state.uploads.insert(id.clone(), BTreeMap::new());
            build_response(
                StatusCode::OK,
                format!(
                    "<InitiateMultipartUploadResult><UploadId>{id}</UploadId></InitiateMultipartUploadResult>"
                ),
            )
        }
        ("PUT", _) if upload.is_some() => {
            let number = parameter("partNumber")
                .and_then(|n| n.parse().ok())
                .unwrap();
            let Some(parts) = state.uploads.get_mut(&upload.unwrap()) else {
                return error_response(StatusCode::NOT_FOUND, "NoSuchUpload");
            };
            parts.insert(number, body);
            shared.1.send_modify(|parts| *parts += 1);
            etag_response(&format!("part-{number}"))
        }
        ("POST", key) => {
            let Some(parts) = state.uploads.remove(&upload.unwrap()) else {
                return error_response(StatusCode::NOT_FOUND, "NoSuchUpload");
            };
            let count = parts.len();
            let small = parts
                .values()
                .take(count - 1)
                .any(|part| part.len() < 5 << 20);
            if small || parts.keys().copied().ne(1..=count as u32) {
                return error_response(StatusCode::BAD_REQUEST, "EntityTooSmall");
            }
            let whole: Vec<u8> = parts.into_values().flatten().collect();
            state.objects.insert(key.to_owned(), whole.into());
            if std::mem::take(&mut state.swallow_completion) {
                return error_response(StatusCode::SERVICE_UNAVAILABLE, "SlowDown");
            }
            build_response(
                StatusCode::OK,
                "<CompleteMultipartUploadResult><ETag>whole</ETag></CompleteMultipartUploadResult>",
            )
        }
        ("PUT", key) => {
            state.objects.insert(key.to_owned(), body);
            etag_response("whole")
        }
        ("DELETE", _) if upload.is_some() => match state.uploads.remove(&upload.unwrap()) {
            Some(_) => build_response(StatusCode::NO_CONTENT, ""),
            None => error_response(StatusCode::NOT_FOUND, "NoSuchUpload"),
        },
        ("DELETE", key) => {
            state.objects.remove(key);
            build_response(StatusCode::NO_CONTENT, "")
        }
        _ => error_response(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed"),
    }
}

fn etag_response(tag: &str) -> Response {
    let response = Response::builder().header(header::ETAG, format!("\"{tag}\""));
    response.body(Body::empty()).unwrap()
}

const MODIFIED: &str = "2026-11-25T14:30:00.000Z";

fn list_objects(state: &MockS3State, prefix: &str, delimiter: Option<String>) -> Response {
    let mut folders = BTreeSet::new();
    let mut body = String::from("<ListBucketResult><IsTruncated>false</IsTruncated>");
    for (key, object) in state
        .objects
        .iter()
        .filter(|(key, _)| key.starts_with(prefix))
    {
        if delimiter.is_some()
            && let Some((folder, _)) = key[prefix.len()..].split_once('/')
        {
            folders.insert(folder);
            continue;
        }
        let size = object.len();
        let _ = write!(
            body,
            "<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>{MODIFIED}</LastModified><ETag>whole</ETag></Contents>"
        );
    }
    for folder in folders {
        body += &format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>");
    }
    body += "</ListBucketResult>";
    build_response(StatusCode::OK, body)
}

fn get_object(state: &MockS3State, key: &str, headers: &HeaderMap, head: bool) -> Response {
    let Some(object) = state.objects.get(key) else {
        return match head {
            true => build_response(StatusCode::NOT_FOUND, ""),
            false => error_response(StatusCode::NOT_FOUND, "NoSuchKey"),
        };
    };
    assert!(
        !headers.contains_key(header::RANGE),
        "range requests are not supported"
    );
    let response = Response::builder()
        .header(header::LAST_MODIFIED, "Wed, 25 Nov 2026 14:30:00 GMT")
        .header(header::ETAG, "\"whole\"")
        .header(header::CONTENT_LENGTH, object.len());
    let body = if head {
        Body::empty()
    } else {
        Body::from(object.clone())
    };
    response.body(body).unwrap()
}
