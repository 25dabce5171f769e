//! Sends requests like one of the node's own pages, with a cookie jar.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Client, Method, Response};
use serde_json::Value;

#[derive(Clone)]
pub struct Browser {
    client: Client,
    pub node: SocketAddr,
    pub cookies: BTreeMap<String, String>,
    headers: BTreeMap<&'static str, String>,
}

impl Browser {
    pub fn new(node: SocketAddr) -> Self {
        let client = Client::builder().no_proxy().redirect(Policy::none());
        Self {
            client: client.timeout(Duration::from_secs(60)).build().unwrap(),
            node,
            cookies: BTreeMap::new(),
            headers: [("sec-fetch-site", "same-origin".into())].into(),
        }
    }

    /// Returns a copy that sends a header. An empty value omits the header.
    pub fn with_header(&self, name: &'static str, value: &str) -> Self {
        let mut copy = self.clone();
        copy.headers.insert(name, value.into());
        copy.headers.retain(|_, value| !value.is_empty());
        copy
    }

    async fn send_request(&mut self, method: Method, path: &str, body: String) -> Response {
        let cookies = self
            .cookies
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let mut request = self
            .client
            .request(method, format!("http://{}{path}", self.node));
        request = request
            .header("content-type", "application/json")
            .header("cookie", Vec::from_iter(cookies).join("; "));
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        let response = request.body(body).send().await.unwrap();
        for line in response.headers().get_all("set-cookie") {
            let cookie = cookie::Cookie::parse(line.to_str().unwrap()).unwrap();
            assert!(cookie.name().starts_with("__Host-"), "{cookie}");
            assert_eq!(
                (cookie.secure(), cookie.http_only(), cookie.path()),
                (Some(true), Some(true), Some("/"))
            );
            match cookie.max_age().unwrap().is_zero() {
                true => self.cookies.remove(cookie.name()),
                false => self
                    .cookies
                    .insert(cookie.name().into(), cookie.value().into()),
            };
        }
        response
    }

    pub async fn get(&mut self, path: &str) -> Response {
        self.send_request(Method::GET, path, String::new()).await
    }

    pub async fn post(&mut self, path: &str, body: impl ToString) -> Response {
        self.send_request(Method::POST, path, body.to_string())
            .await
    }

    /// Calls the API from a page. Returns the response or the error.
    pub async fn call(&mut self, page: &str, method: &str, message: Value) -> Value {
        let response = self
            .post(&format!("/{page}/api/livechat.v1.{method}"), message)
            .await;
        assert_eq!(header_text(&response, "cache-control"), "no-store");
        serde_json::from_slice(&response.bytes().await.unwrap()).unwrap()
    }
}

pub fn header_text(response: &Response, name: &str) -> String {
    let value = response
        .headers()
        .get(name)
        .unwrap_or_else(|| panic!("no {name}: {response:?}"));
    value.to_str().unwrap().to_owned()
}
