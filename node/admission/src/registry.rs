//! Collects the services, routes and tasks of a starting node.

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::routing::MethodRouter;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_base::protocol::request_bytes_max;
use meridian_engine::driver::Driver;
use meridian_proto::livechat::v1::admin_service_server;
use meridian_proto::server::GrpcServer;
use tokio_util::task::TaskTracker;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::Service;

/// The name under which the health service reports the node as a whole.
const WHOLE_NODE: &str = "";

/// Reflection (v1 and v1alpha) of the public API and health.
///
/// Built once per process: parsing descriptors dominates startup, and simulated nodes start often.
static REFLECTION: LazyLock<Routes> =
    LazyLock::new(|| build_reflection().expect("the built-in descriptors are valid"));

/// The services, routes and tasks of a node. Nothing runs until Raft has started.
pub struct Registry {
    routes: Routes,
    /// The services whose health the node reports.
    names: Vec<&'static str>,
    tasks: Vec<BoxFuture<'static, ()>>,
    finishing: TaskTracker,
}

/// The content of a complete [`Registry`].
pub struct NodeParts {
    /// The routes of the client port, without their middleware.
    pub router: Router,
    /// The tasks to spawn.
    pub tasks: Vec<BoxFuture<'static, ()>>,
    /// Tracks the tasks that finish their work after the node has begun to stop.
    pub finishing: TaskTracker,
}

impl Default for Registry {
    fn default() -> Self {
        Self {
            routes: REFLECTION.clone(),
            names: vec![WHOLE_NODE],
            tasks: Vec::new(),
            finishing: TaskTracker::new(),
        }
    }
}

impl Registry {
    /// Serves a gRPC service, limits the size of its requests, and reports its health.
    pub fn add_service<S>(&mut self, server: S)
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
        S: GrpcServer + Clone + Send + Sync + 'static,
        S::Future: Send + 'static,
    {
        let server = server.limit_requests(request_bytes_max(S::NAME));
        self.routes = std::mem::take(&mut self.routes).add_service(server);
        self.names.push(S::NAME);
    }

    /// Serves a path by plain HTTP.
    pub fn add_route(&mut self, path: &str, handler: MethodRouter) {
        let router = self.routes.axum_router_mut();
        *router = std::mem::take(router).route(path, handler);
    }

    /// Adds a task that is aborted when the node stops. Its panic stops the node.
    pub fn add_task(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(task.boxed());
    }

    /// Adds a task that ends by itself when the node stops. The shutdown waits for it.
    pub fn add_finishing_task(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.add_task(self.finishing.track_future(task));
    }

    /// Adds the health service, and returns all parts.
    pub fn into_parts(mut self, driver: Arc<Driver>) -> NodeParts {
        let (reporter, health) = tonic_health::server::health_reporter();
        let reports = report_health(driver, reporter, self.names);
        self.tasks.insert(0, reports.boxed());
        self.finishing.close();

        NodeParts {
            router: self.routes.add_service(health).prepare().into_axum_router(),
            tasks: self.tasks,
            finishing: self.finishing,
        }
    }
}

fn build_reflection() -> Result<Routes, tonic_reflection::server::Error> {
    let v1 = describe_services().build_v1()?;
    Ok(Routes::new(v1).add_service(describe_services().build_v1alpha()?))
}

fn describe_services() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(meridian_proto::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

/// Keeps the gRPC health status of each service up to date. Runs until the node stops.
async fn report_health(driver: Arc<Driver>, health: HealthReporter, names: Vec<&'static str>) {
    let mut ready = driver.lifecycle().readiness();
    let mut drained = driver.drain_deadline();

    loop {
        let is_serving = driver.can_serve();
        for &name in &names {
            // Operators create and inspect a cluster through nodes that are not ready yet.
            let status = if is_serving || name == admin_service_server::SERVICE_NAME {
                ServingStatus::Serving
            } else {
                ServingStatus::NotServing
            };
            health.set_service_status(name, status).await;
        }

        tokio::select! {
            changed = ready.changed() => if changed.is_err() { return },
            changed = drained.changed() => if changed.is_err() { return },
            () = driver.lifecycle().stopped() => break,
        }
    }

    for name in names {
        health
            .set_service_status(name, ServingStatus::NotServing)
            .await;
    }
}
