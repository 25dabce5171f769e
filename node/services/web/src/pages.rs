//! Routes the requests of the web pages.
//!
//! Pages are served before the origin check, because any website may link to one. A page's cookie
//! becomes a bearer token or a visit here, so later checks never read cookies.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, Uri, header};
use axum::response::{IntoResponse as _, NoContent, Redirect, Response};
use meridian_admission::access::desk::DeskRequest;
use meridian_admission::access::oidc::code_flow::{CALLBACK_PATH, CodeFlow};
use meridian_admission::access::parse_bearer;
use meridian_admission::access::widget::{
    WidgetCredentials, WidgetVisit, find_widget, serves_customers,
};
use meridian_admission::call::Admission;
use meridian_admission::ingress::find_client_address;
use meridian_chat_api::invitations::Inviter;
use meridian_core::ids::AgentId;
use meridian_engine::contacts::{THREAD_KEPT_MS, revoke_browser};
use meridian_engine::context::NodeContext;
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_engine::images::{IMAGES_PATH, is_remote};
use meridian_identity::credentials::widget_tokens::{
    BROWSER_TOKEN_PREFIX, BrowserToken, LINK_TOKEN_PREFIX,
};
use meridian_rpc::status::{invalid, not_found, permission_denied};
use meridian_runtime::blocking::block_in_place;
use meridian_time::Millis;
use parking_lot::RwLock;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tower::service_fn;

use crate::WebGateway;
use crate::accept::read_stream_form;
use crate::assets::{Assets, DocumentOptions, read_page_files};
use crate::branding::{has_remote_pictures, serve_image, serve_launcher};
use crate::cookies::{WebPage, is_same_origin};
use crate::errors::error_response;
use crate::failover::{Failover, answer_preflight};
use crate::invitations::serve_invitation;
use crate::local_cookies::{copy_cookies, is_local_page, restore_cookies};
use crate::readiness::answer_readiness;
use crate::sign_in::links::LinkRequestLimit;
use crate::sign_in::operator_links::read_operator_link;
use crate::sign_in::records::{SignInRecorder, describe_browser};
use crate::sign_in::{SIGN_OUT_TIMEOUT, SignIn};

/// Request header with the website's signed token for a known visitor.
const VISITOR_HEADER: &str = "meridian-visitor";
/// Response header with the token that the widget's frame must store, or with [`NO_TOKEN`].
const BROWSER_HEADER: &str = "meridian-browser";
/// Tells the frame to delete its token. A proxy may drop a header without a value.
const NO_TOKEN: &str = "none";
/// Response header with the agent of a desk's session.
const AGENT_HEADER: &str = "meridian-agent";
/// Response header with the version of this node's pages.
const VERSION_HEADER: &str = "meridian-pages";
/// Response header with the cluster's UUID. A page loads its conversations anew if that changes.
const CLUSTER_HEADER: &str = "meridian-cluster-uuid";

/// Serves the desk, the wallboard and the widget, and passes other requests to the API.
pub struct PageServer {
    driver: Arc<Driver>,
    web: Arc<WebGateway>,
    admission: Arc<Admission>,
    sign_in: SignIn,
    failover: Failover,
    inviter: Arc<Inviter>,
    assets: RwLock<Arc<Assets>>,
    /// Replaces the embedded files during development.
    directory: Option<PathBuf>,
}

impl PageServer {
    /// Creates the server. Without `code_flow`, nobody signs in through an identity provider.
    pub fn new(
        context: &NodeContext,
        inviter: Arc<Inviter>,
        admission: Admission,
        code_flow: Option<CodeFlow>,
    ) -> Self {
        let driver = context.driver.clone();
        let settings = &context.settings.web;
        let files = match &settings.pages_dir {
            // Each page load reads the directory again and reports errors.
            Some(directory) => read_page_files(directory).ok(),
            None => settings.embedded_pages.map(|load| load()),
        };
        let private_network = (!context.requires_auth()).then(|| context.env.network.clone());

        Self {
            sign_in: SignIn {
                driver: driver.clone(),
                access: admission.access.clone(),
                code_flow,
                link_requests: LinkRequestLimit::new(),
                link_lookups: LinkRequestLimit::new(),
                recorder: SignInRecorder::new(driver.clone()),
            },
            web: WebGateway::new(settings, private_network),
            admission: Arc::new(admission),
            failover: Failover::new(driver.clone(), settings),
            inviter,
            driver,
            assets: RwLock::new(Arc::new(Assets::new(files.unwrap_or_default()))),
            directory: settings.pages_dir.clone(),
        }
    }

    /// Serves any request of the client port.
    pub async fn serve_request(
        self: Arc<Self>,
        request: Request<Body>,
    ) -> Result<Response<Body>, Infallible> {
        if let Some(response) = answer_readiness(&self.driver, &request) {
            return Ok(response.map(Body::new));
        }
        if !is_page_request(&request) {
            return self.call_api(request).await;
        }

        // Boxed, so that gRPC calls do not allocate this large future.
        let response = Box::pin(self.answer_page(request.map(axum::body::Body::new))).await;
        Ok(response.map(Body::new))
    }

    fn call_api(
        &self,
        request: Request<Body>,
    ) -> impl Future<Output = Result<Response<Body>, Infallible>> + Send + use<> {
        let admission = self.admission.clone();
        let grpc = service_fn(move |request: Request<Body>| admission.clone().serve_call(request));
        self.web.serve_request(grpc, request)
    }

    async fn answer_page(&self, mut request: Request) -> Response {
        let is_head = request.method() == Method::HEAD;
        if matches!(
            WebPage::split_path(request.uri().path()),
            Some((WebPage::Desk, _))
        ) {
            request.extensions_mut().insert(DeskRequest);
        }
        let is_local = is_local_page(&request, self.failover.public_url.as_deref());
        if is_local {
            restore_cookies(request.headers_mut());
        }

        let caller = self.failover.admit_page(&mut request);
        let routed = self.route_request(request).await;
        let mut response = routed.unwrap_or_else(|status| error_response(&status).into_response());

        if let Some(caller) = caller {
            self.failover.finish_response(caller, &mut response);
        }
        if is_local {
            copy_cookies(response.headers_mut());
        }
        // A shared cache does not know that a cookie makes a response private.
        let caching = response.headers_mut().entry(header::CACHE_CONTROL);
        caching.or_insert(HeaderValue::from_static("no-store"));
        if is_head {
            *response.body_mut() = Default::default();
        }
        response
    }

    fn reload_assets(&self) -> Result<Arc<Assets>, Status> {
        if let Some(directory) = &self.directory {
            let files = block_in_place(|| read_page_files(directory));
            let files = files.map_err(|e| Status::internal(format!("--pages-dir: {e}")))?;
            *self.assets.write() = Arc::new(Assets::new(files));
        }
        Ok(self.assets.read().clone())
    }

    async fn route_request(&self, request: Request) -> Result<Response, Status> {
        // Sign-ins and sessions rest on the state too, and do not pass the checks of a call.
        if self.driver.lifecycle().is_removed() {
            return Err(WriteError::Removed.into());
        }

        let uri = request.uri().clone();
        let (path, headers) = (uri.path(), request.headers());
        let missing = || not_found("path", "page", path);
        let reads = matches!(*request.method(), Method::GET | Method::HEAD);
        let Some((page, rest)) = WebPage::split_path(path) else {
            return match (path, path.strip_prefix("/assets/")) {
                ("/", _) => Ok(Redirect::to("/desk").into_response()),
                ("/favicon.ico", _) => Ok(NoContent.into_response()),
                ("/widget.js", _) => self
                    .reload_assets()?
                    .serve_loader(headers)
                    .ok_or_else(missing),
                ("/meridian-chat.d.ts", _) => self
                    .reload_assets()?
                    .serve_types(headers)
                    .ok_or_else(missing),
                (CALLBACK_PATH, _) => {
                    let source = find_client_address(&request);
                    Ok(self.sign_in.finish_oidc(&uri, headers, source).await)
                }
                (_, Some(file)) => self
                    .assets
                    .read()
                    .serve_versioned(file, headers)
                    .ok_or_else(missing),
                _ if path.starts_with(IMAGES_PATH) => serve_image(&self.driver, path),
                _ => Err(missing()),
            };
        };
        // The preview shows the first widget before it exists, and the launcher reports a missing
        // widget in the only form that a website can read.
        if let WebPage::Embed(widget) = page
            && !matches!(rest, "/preview" | "/launcher")
            && !serves_customers(&self.driver.state())
        {
            find_widget(&self.driver, widget)?;
        }
        if request.method() == Method::OPTIONS && is_same_origin(headers) {
            return Ok(answer_preflight(headers));
        }
        if let Some(call) = rest
            .strip_prefix("/api")
            .filter(|call| call.starts_with('/'))
        {
            return self.forward_call(page, call, request).await;
        }
        if !reads && !is_same_origin(headers) {
            return Err(permission_denied(
                "only the node's own pages may sign in or out",
            ));
        }
        match (page, rest, reads) {
            (_, "", true) => self.serve_page(page, headers)?.ok_or_else(missing),
            (WebPage::Embed(widget), "/store", true) => {
                self.serve_token_store(widget, headers)?.ok_or_else(missing)
            }
            (_, "/", true) => Ok(Redirect::to(path.trim_end_matches('/')).into_response()),
            (WebPage::Embed(widget), "/sign-out", false) => {
                Ok(self.sign_out_visitor(widget, headers).await)
            }
            (_, "/sign-out", false) => Ok(self.sign_in.sign_out(page, headers).await),
            (WebPage::Embed(widget), "/launcher", true) => {
                let nodes = self.failover.list_origins().nodes;
                let assets = self.assets.read().clone();
                Ok(serve_launcher(
                    &self.driver,
                    widget,
                    &nodes,
                    &assets.version,
                    headers,
                ))
            }
            (WebPage::Embed(widget), "/form", true) => {
                self.serve_form(widget, headers)?.ok_or_else(missing)
            }
            (WebPage::Embed(_), "/preview", true) => {
                self.serve_preview(headers).ok_or_else(missing)
            }
            (WebPage::Embed(widget), "/invitation", true) => Ok(serve_invitation(
                &self.driver,
                &self.inviter,
                widget,
                &request,
            )),
            (_, "/node", true) => Ok(self.failover.describe_node(page, headers)),
            (_, "/ticket", false) => Ok(self.failover.offer_ticket(page, headers)),
            (_, "/redeem", false) => self.failover.redeem_ticket(page, request).await,
            (WebPage::Embed(_), ..) => Err(missing()),
            (_, "/session", true) => {
                let token = self.failover.find_session(page, headers);
                let agent = self.name_agent(page, token.as_deref());
                let session = self.sign_in.describe_session(page, request)?;
                Ok((agent, session).into_response())
            }
            (_, "/sign-in", true) => match self.failover.redirect_sign_in(&uri) {
                Some(redirect) => Ok(redirect),
                None => Ok(self.sign_in.start_oidc(page).await),
            },
            (WebPage::Desk, "/link", false) => {
                let source = find_client_address(&request);
                let redeemed = match read_operator_link(&request) {
                    Some(token) => self.sign_in.redeem_operator_link(&token, request).await,
                    None => {
                        let token = headers.get(header::AUTHORIZATION).and_then(parse_bearer);
                        let token = token.unwrap_or_default();
                        let former = page.read_token(headers);
                        let browser = describe_browser(headers);
                        self.sign_in
                            .redeem_link(token, former, source, browser)
                            .await
                    }
                };
                redeemed
                    .inspect_err(|status| self.sign_in.recorder.note_error("link", status, source))
            }
            (WebPage::Desk, "/new-link", false) => self.sign_in.request_link(request).await,
            (WebPage::Desk, "/activity", false) => {
                let token = page.read_token(headers).unwrap_or_default();
                self.sign_in.recorder.record_use(&token);
                Ok(NoContent.into_response())
            }
            (_, "/sign-in", false) => {
                let source = find_client_address(&request);
                let accepted = self.sign_in.accept_key(page, &request);
                let accepted = accepted.inspect_err(|status| {
                    self.sign_in.recorder.note_error("key", status, source)
                })?;

                let key = headers.get(header::AUTHORIZATION).and_then(parse_bearer);
                Ok((self.name_agent(page, key), accepted).into_response())
            }
            _ => Err(missing()),
        }
    }

    /// Returns the header that names a valid token's agent, so that the desk reads its data in the
    /// same round trip as `WhoAmI`. That call's answer overrules the header.
    fn name_agent(
        &self,
        page: WebPage<'_>,
        token: Option<&str>,
    ) -> Option<[(&'static str, HeaderValue); 1]> {
        let token = token.filter(|_| page == WebPage::Desk)?;
        let principal = self.sign_in.access.authenticate_token(token).ok()?;
        let name = principal.audit_name(String::new());

        let id = AgentId::from(name.as_str());
        self.driver.state().agents().get(&id)?;
        Some([(AGENT_HEADER, HeaderValue::try_from(name).ok()?)])
    }

    fn serve_page(
        &self,
        page: WebPage<'_>,
        request: &HeaderMap,
    ) -> Result<Option<Response>, Status> {
        let sends_email = self.driver.state().sends_email();
        let mut options = DocumentOptions {
            origins: Vec::new(),
            frames_nodes: matches!(page, WebPage::Embed(_)),
            frames_preview: page == WebPage::Desk,
            forbids_calls: false,
            failover: self.failover.list_origins(),
            // The desk has no other way in, even if the provider's set-up is incomplete.
            has_oidc: self.sign_in.code_flow.is_some()
                || page == WebPage::Desk && !self.sign_in.access.allows_links(),
            emails_links: self.sign_in.access.allows_links() && sends_email,
            has_remote_images: page != WebPage::Wall && has_remote_pictures(&self.driver),
        };
        if let WebPage::Embed(widget) = page {
            let widget = find_widget(&self.driver, widget)?;
            options.has_remote_images |= is_remote(&widget.logo);
            options.origins = widget.origins;
        }

        let assets = self.reload_assets()?;
        Ok(assets.serve_document(page.folder(), &options, request))
    }

    /// Serves the form that replaces the widget in older browsers. No website may frame it.
    fn serve_form(&self, widget: &str, request: &HeaderMap) -> Result<Option<Response>, Status> {
        find_widget(&self.driver, widget)?;

        let assets = self.reload_assets()?;
        Ok(assets.serve_document("form", &DocumentOptions::default(), request))
    }

    /// Serves the widget's page for the desk's preview. The widget need not exist yet.
    ///
    /// No website may frame it. It can call no node, so it starts no chat and counts in no figure.
    fn serve_preview(&self, request: &HeaderMap) -> Option<Response> {
        let options = DocumentOptions {
            origins: vec!["'self'".to_owned()],
            forbids_calls: true,
            has_remote_images: true,
            ..DocumentOptions::default()
        };
        let assets = self.assets.read().clone();
        assets.serve_document("embed", &options, request)
    }

    /// Serves the hidden page through which another node's widget stores its token at this host.
    fn serve_token_store(
        &self,
        widget: &str,
        request: &HeaderMap,
    ) -> Result<Option<Response>, Status> {
        let failover = self.failover.list_origins();
        let mut origins = find_widget(&self.driver, widget)?.origins;
        origins.extend(failover.nodes.iter().cloned());
        if !failover.public.is_empty() {
            origins.push(failover.public.clone());
        }

        let options = DocumentOptions {
            origins,
            failover,
            ..DocumentOptions::default()
        };
        let assets = self.assets.read().clone();
        Ok(assets.serve_document("embed/store", &options, request))
    }

    /// Passes a call to the API, with the page's credential.
    async fn forward_call(
        &self,
        page: WebPage<'_>,
        path: &str,
        mut request: Request,
    ) -> Result<Response, Status> {
        let uri = shorten_path(request.uri(), path);
        *request.uri_mut() = uri.ok_or_else(|| invalid("path", "is malformed"))?;
        let form = read_stream_form(request.headers());
        request.extensions_mut().insert(form);

        let has_bearer = request.headers().contains_key(header::AUTHORIZATION);
        let visit = match page {
            WebPage::Embed(widget) => Some(self.attach_visit(widget, &mut request)?),
            _ => {
                page.attach_token(request.headers_mut());
                None
            }
        };

        let Ok(response) = self.call_api(request.map(Body::new)).await;
        let token = visit.as_ref().and_then(|visit| visit.new_cookie.get());
        let cookie = token.map(|token| match token {
            Some(token) => page.store_token(token, THREAD_KEPT_MS),
            None => page.store_token("", Millis::ZERO),
        });
        let stored = visit.and_then(|visit| choose_frame_token(&visit, has_bearer));
        let stored = stored.map(|token| [(BROWSER_HEADER, token)]);
        let version = [(VERSION_HEADER, self.assets.read().version.clone())];
        // A page that probes a superseded node must not take it for the current cluster.
        let is_current = !self.driver.lifecycle().is_superseded();
        let cluster = is_current.then(|| [(CLUSTER_HEADER, self.driver.cluster_uuid())]);
        Ok((cookie, stored, version, cluster, response).into_response())
    }

    /// Verifies the credentials of a widget's call, and replaces them by its visit.
    fn attach_visit(
        &self,
        widget: &str,
        request: &mut Request,
    ) -> Result<Arc<WidgetVisit>, Status> {
        let credentials = read_credentials(widget, request.headers());
        let visit = Arc::new(WidgetVisit::new(&self.driver, widget, &credentials)?);

        if credentials.bearer.is_some() {
            request.headers_mut().remove(header::AUTHORIZATION);
        }
        request.extensions_mut().insert(visit.clone());
        Ok(visit)
    }

    /// Revokes the browser's identity. Deletes its cookie even if that fails.
    async fn sign_out_visitor(&self, widget: &str, request: &HeaderMap) -> Response {
        let credentials = read_credentials(widget, request);
        let now = self.driver.now();
        let tokens = credentials
            .cookie
            .as_deref()
            .into_iter()
            .chain(credentials.bearer);
        let browsers: BTreeSet<_> = tokens
            .filter_map(|token| BrowserToken::verify(token, widget, &self.driver.state(), now))
            .map(|token| token.contact())
            .collect();

        let driver = self.driver.clone();
        // A task goes on after the page has closed.
        let revocation = tokio::spawn(async move {
            for browser in browsers {
                revoke_browser(&driver, &WriteOrigin::default(), &browser).await?;
            }
            Ok::<_, Status>(())
        });

        let cookie = WebPage::Embed(widget).store_token("", Millis::ZERO);
        let status = match timeout(SIGN_OUT_TIMEOUT, revocation).await {
            Ok(Ok(Ok(()))) => return (cookie, NoContent).into_response(),
            Ok(Ok(Err(status))) => status,
            Ok(Err(_)) | Err(_) => WriteError::Busy.into(),
        };
        (cookie, error_response(&status)).into_response()
    }
}

/// Returns the value of [`BROWSER_HEADER`], or `None` if the frame's token stays as it is.
///
/// Only a call without the cookie gets a token. The first call with both shows that the browser
/// keeps cookies, and the frame then deletes its copy.
fn choose_frame_token(visit: &WidgetVisit, has_bearer: bool) -> Option<String> {
    if visit.has_cookie {
        return has_bearer.then(|| NO_TOKEN.to_owned());
    }

    let token = visit.new_cookie.get()?;
    Some(token.as_deref().unwrap_or(NO_TOKEN).to_owned())
}

fn read_credentials<'a>(widget: &str, request: &'a HeaderMap) -> WidgetCredentials<'a> {
    let bearer = request.get(header::AUTHORIZATION).and_then(parse_bearer);
    WidgetCredentials {
        jwt: request.get(VISITOR_HEADER).map(HeaderValue::as_bytes),
        bearer: bearer.filter(|token| {
            token.starts_with(BROWSER_TOKEN_PREFIX) || token.starts_with(LINK_TOKEN_PREFIX)
        }),
        cookie: WebPage::Embed(widget).read_token(request),
    }
}

/// Shortens the path of a URI to `end`, and keeps the query.
fn shorten_path(uri: &Uri, end: &str) -> Option<Uri> {
    let start = uri.path().strip_suffix(end)?;
    let rest = uri.path_and_query()?.as_str().strip_prefix(start)?;

    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(rest.parse().ok()?);
    Uri::from_parts(parts).ok()
}

fn is_page_request(request: &Request<Body>) -> bool {
    let path = request.uri().path();
    let is_shared = matches!(
        path,
        "/" | "/favicon.ico" | "/widget.js" | "/meridian-chat.d.ts" | CALLBACK_PATH
    ) || path.starts_with("/assets/")
        || path.starts_with(IMAGES_PATH);
    is_shared && request.method().is_safe() || WebPage::split_path(path).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_path_keeps_its_host_and_query() {
        for (given, expected) in [
            ("/desk/api/a/b", "/a/b"),
            ("https://h/embed/a/api/a/b?c=/a/b", "https://h/a/b?c=/a/b"),
        ] {
            let shortened = shorten_path(&given.parse().unwrap(), "/a/b");
            assert_eq!(shortened.unwrap().to_string(), expected);
        }
    }
}
