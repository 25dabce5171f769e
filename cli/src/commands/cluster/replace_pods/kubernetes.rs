//! The few calls of the Kubernetes API that an upgrade needs. Each names one object, so the chart's
//! role covers only the release's pods.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, Instant};

use reqwest::{Certificate, Client, Method, StatusCode};
use serde_json::{Value, json};

use super::error::{InvalidPodName, PodsError};

const ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The container of a pod that runs the node.
const NODE_CONTAINER: &str = "node";
/// Annotation of a pod whose image was switched. An admission webhook may rewrite the image itself.
const SWITCHED_TO: &str = "meridian/switched-to";
/// The image's value of `MERIDIAN_DATA_DIR`.
const DEFAULT_DATA_DIR: &str = "/data/node";
/// A node exits once for a rebuild, so one restart is no failure.
const CRASHES_MIN: u64 = 2;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The name of a StatefulSet's pod. Its ordinal is the node id.
#[derive(Clone, Debug)]
pub struct PodName {
    set: String,
    pub node_id: u64,
}

impl FromStr for PodName {
    type Err = InvalidPodName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (set, ordinal) = text.rsplit_once('-').ok_or(InvalidPodName)?;
        Ok(Self {
            set: set.to_owned(),
            node_id: ordinal.parse().map_err(|_| InvalidPodName)?,
        })
    }
}

impl fmt::Display for PodName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.set, self.node_id)
    }
}

/// A pod that is not being deleted.
#[derive(Clone, Debug, Default)]
pub struct Pod {
    pub uid: String,
    pub revision: String,
    pub image: String,
    /// True if the image was changed after the pod's creation.
    pub is_switched: bool,
    pub data_dir: String,
    /// The user of the node's container, if it overrides that of the pod.
    pub user: Option<u64>,
    pub address: Option<IpAddr>,
    pub is_running: bool,
    pub is_ready: bool,
    /// True if the node has failed repeatedly, and does not run now.
    pub is_crashing: bool,
    /// The reason that the node does not run, if Kubernetes has one.
    pub problem: String,
}

impl Pod {
    /// Reads a pod from the API. Returns `None` if it is null or being deleted.
    pub fn parse(pod: &Value) -> Option<Self> {
        if pod.is_null() || !pod["metadata"]["deletionTimestamp"].is_null() {
            return None;
        }

        let container = find_named(&pod["spec"]["containers"], NODE_CONTAINER);
        let data_dir = find_named(&container["env"], "MERIDIAN_DATA_DIR")["value"].as_str();
        let status = find_named(&pod["status"]["containerStatuses"], NODE_CONTAINER);
        let address: Option<IpAddr> = read_text(&pod["status"]["podIP"]).parse().ok();
        let is_running = address.is_some() && !status["state"]["running"].is_null();
        let restarts = status["restartCount"].as_u64().unwrap_or_default();
        let exits = [&status["state"], &status["lastState"]];
        let exit_code = exits
            .into_iter()
            .find_map(|state| state["terminated"]["exitCode"].as_i64());
        let switched_to = pod["metadata"]["annotations"].get(SWITCHED_TO);

        let conditions = &pod["status"]["conditions"];
        let causes = [
            &status["state"]["terminated"]["message"],
            &status["lastState"]["terminated"]["message"],
            &status["state"]["waiting"]["message"],
            &find_entry(conditions, "type", "PodScheduled")["message"],
        ];
        let problem = causes.into_iter().find_map(Value::as_str);

        Some(Self {
            uid: read_text(&pod["metadata"]["uid"]),
            revision: read_text(&pod["metadata"]["labels"]["controller-revision-hash"]),
            image: read_text(switched_to.unwrap_or(&container["image"])),
            is_switched: switched_to.is_some(),
            data_dir: data_dir.unwrap_or(DEFAULT_DATA_DIR).to_owned(),
            user: container["securityContext"]["runAsUser"].as_u64(),
            address,
            is_running,
            is_ready: find_entry(conditions, "type", "Ready")["status"] == "True",
            is_crashing: !is_running && restarts >= CRASHES_MIN && exit_code != Some(0),
            problem: problem.unwrap_or_default().trim().to_owned(),
        })
    }
}

/// A client for this pod's namespace.
pub struct Kubernetes {
    client: Client,
    url: String,
    namespace: String,
    /// Longest time for a call with its retries, or for a container.
    timeout: Duration,
}

impl Kubernetes {
    /// Reads the pod's service account, without connecting.
    pub fn connect(timeout: Duration) -> Result<Self, PodsError> {
        let invalid = |error: reqwest::Error| PodsError::NotInPod(error.to_string());
        let authorities = read_account_file("ca.crt")?;
        let authorities = Certificate::from_pem_bundle(authorities.as_bytes()).map_err(invalid)?;
        let builder = Client::builder().no_proxy().timeout(CALL_TIMEOUT);

        let host = read_variable("KUBERNETES_SERVICE_HOST")?;
        let port: u16 = read_variable("KUBERNETES_SERVICE_PORT")?
            .parse()
            .unwrap_or(443);
        let url = match host.parse::<IpAddr>() {
            Ok(address) => format!("https://{}", SocketAddr::new(address, port)),
            Err(_) => format!("https://{host}:{port}"),
        };

        Ok(Self {
            client: builder
                .tls_certs_only(authorities)
                .build()
                .map_err(invalid)?,
            url,
            namespace: read_account_file("namespace")?,
            timeout,
        })
    }

    /// Returns the revision that the pod's StatefulSet gives to new pods, once it is known.
    pub async fn fetch_revision(&self, name: &PodName) -> Result<Option<String>, PodsError> {
        let namespace = &self.namespace;
        let path = format!(
            "/apis/apps/v1/namespaces/{namespace}/statefulsets/{}",
            name.set
        );
        let set = self.fetch_object(&path).await?;

        let is_observed = set["status"]["observedGeneration"] == set["metadata"]["generation"];
        let revision = set["status"]["updateRevision"].as_str();
        Ok(revision.filter(|_| is_observed).map(str::to_owned))
    }

    /// Returns the pod, unless it is missing or being deleted.
    pub async fn fetch_pod(&self, name: &PodName) -> Result<Option<Pod>, PodsError> {
        let pod = self.fetch_object(&self.format_path(name)).await?;
        Ok(Pod::parse(&pod))
    }

    /// Deletes the pod, unless it has been replaced already.
    pub async fn delete_pod(&self, name: &PodName, pod: &Pod) -> Result<(), PodsError> {
        let options = json!({"preconditions": {"uid": pod.uid}});
        let path = self.format_path(name);
        self.send(Method::DELETE, &path, Some(&options)).await?;
        Ok(())
    }

    /// Restarts the node on another image. The pod keeps its machine, volume and address.
    pub async fn switch_image(&self, name: &PodName, image: &str) -> Result<(), PodsError> {
        let patch = json!({
            "metadata": {"annotations": {SWITCHED_TO: image}},
            "spec": {"containers": [{"name": NODE_CONTAINER, "image": image}]},
        });
        let path = self.format_path(name);
        self.send(Method::PATCH, &path, Some(&patch)).await?;
        Ok(())
    }

    /// Runs `image` as an ephemeral container of the pod, with read access to its data.
    ///
    /// This also pulls the image to the pod's machine. Returns its output, or `None` if the pod
    /// stopped first.
    pub async fn run_beside(
        &self,
        name: &PodName,
        pod: &Pod,
        image: &str,
        args: &[&str],
    ) -> Result<Option<String>, PodsError> {
        let mut security =
            json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        // Only the node's user can enter the data directory.
        if let Some(user) = pod.user {
            security["runAsUser"] = Value::from(user);
        }

        let container = format!("upgrade-{:08x}", rand::random::<u32>());
        let patch = json!({"spec": {"ephemeralContainers": [{
            "name": container,
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "args": args,
            "volumeMounts": [{"name": "data", "mountPath": "/data", "readOnly": true}],
            "securityContext": security,
        }]}});
        let path = self.format_path(name);
        let subresource = format!("{path}/ephemeralcontainers");
        self.send(Method::PATCH, &subresource, Some(&patch)).await?;

        let Some(exit_code) = self.wait_for_exit(name, pod, image, &container).await? else {
            return Ok(None);
        };
        let log_path = format!("{path}/log?container={container}");
        let printed = self.send(Method::GET, &log_path, None).await;
        // A pod's logs end with it.
        if self
            .fetch_pod(name)
            .await?
            .is_none_or(|latest| latest.uid != pod.uid)
        {
            return Ok(None);
        }

        match printed?.map(|text| text.trim().to_owned()) {
            Some(why) if exit_code != 0 => Err(PodsError::Data {
                pod: name.to_string(),
                image: image.to_owned(),
                why: format!("{why} (exit code {exit_code})"),
            }),
            printed => Ok(printed),
        }
    }

    /// Returns the exit code of an ephemeral container, or `None` if its pod stopped first.
    async fn wait_for_exit(
        &self,
        name: &PodName,
        pod: &Pod,
        image: &str,
        container: &str,
    ) -> Result<Option<i64>, PodsError> {
        let began = Instant::now();
        let why = loop {
            let latest = self.fetch_object(&self.format_path(name)).await?;
            if Pod::parse(&latest).is_none_or(|latest| latest.uid != pod.uid) {
                return Ok(None);
            }

            let statuses = &latest["status"]["ephemeralContainerStatuses"];
            let state = &find_named(statuses, container)["state"];
            if let Some(code) = state["terminated"]["exitCode"].as_i64() {
                return Ok(Some(code));
            }

            // Kubernetes adds a message only if the container's start has failed.
            if let Some(message) = state["waiting"]["message"].as_str() {
                break message.to_owned();
            }
            if began.elapsed() > self.timeout {
                break "its check did not end in time".to_owned();
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };

        Err(PodsError::Image {
            pod: name.to_string(),
            image: image.to_owned(),
            why,
        })
    }

    fn format_path(&self, pod: &PodName) -> String {
        format!("/api/v1/namespaces/{}/pods/{pod}", self.namespace)
    }

    /// Returns an object, or null if it does not exist.
    async fn fetch_object(&self, path: &str) -> Result<Value, PodsError> {
        let Some(text) = self.send(Method::GET, path, None).await? else {
            return Ok(Value::Null);
        };
        serde_json::from_str(&text).map_err(|error| PodsError::Api {
            path: path.to_owned(),
            why: error.to_string(),
        })
    }

    /// Sends a request, with retries. Returns `None` if the object is gone or has been replaced.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<String>, PodsError> {
        let began = Instant::now();
        let why = loop {
            // The kubelet renews the token.
            let token = read_account_file("token")?;
            let why = match self.send_once(method.clone(), path, body, &token).await {
                Ok((status, text)) if status.is_success() => return Ok(Some(text)),
                Ok((StatusCode::NOT_FOUND, _)) => return Ok(None),
                Ok((StatusCode::CONFLICT, _)) if method == Method::DELETE => return Ok(None),
                Ok((status, text)) if is_final(status) => break read_message(text),
                Ok((_, text)) => read_message(text),
                Err(error) => error.to_string(),
            };

            if began.elapsed() > self.timeout {
                break why;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };

        Err(PodsError::Api {
            path: path.to_owned(),
            why,
        })
    }

    async fn send_once(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        token: &str,
    ) -> Result<(StatusCode, String), reqwest::Error> {
        let content_type = if method == Method::PATCH {
            "application/strategic-merge-patch+json"
        } else {
            "application/json"
        };
        let url = format!("{}{path}", self.url);
        let mut request = self.client.request(method, url).bearer_auth(token);
        if let Some(body) = body {
            request = request.header("content-type", content_type);
            request = request.body(body.to_string());
        }

        let response = request.send().await?;
        let status = response.status();
        Ok((status, response.text().await?))
    }
}

/// Returns true if a retry would get the same answer.
fn is_final(status: StatusCode) -> bool {
    let transient = [StatusCode::TOO_MANY_REQUESTS, StatusCode::CONFLICT];
    status.is_client_error() && !transient.contains(&status)
}

/// Returns the message of the API's error response.
fn read_message(body: String) -> String {
    let status: Value = serde_json::from_str(&body).unwrap_or_default();
    status["message"].as_str().map_or(body, str::to_owned)
}

fn read_account_file(name: &str) -> Result<String, PodsError> {
    match std::fs::read_to_string(Path::new(ACCOUNT_DIR).join(name)) {
        Ok(text) => Ok(text.trim().to_owned()),
        Err(error) => Err(PodsError::NotInPod(format!("{name}: {error}"))),
    }
}

fn read_variable(name: &str) -> Result<String, PodsError> {
    std::env::var(name).map_err(|error| PodsError::NotInPod(format!("{name}: {error}")))
}

fn read_text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn find_named<'a>(list: &'a Value, name: &str) -> &'a Value {
    find_entry(list, "name", name)
}

/// Returns the last entry of a list whose `key` is `value`, or null.
fn find_entry<'a>(list: &'a Value, key: &str, value: &str) -> &'a Value {
    static NULL: Value = Value::Null;
    let entries = list.as_array().map(Vec::as_slice).unwrap_or_default();
    let found = entries.iter().rfind(|entry| entry[key] == value);
    found.unwrap_or(&NULL)
}
