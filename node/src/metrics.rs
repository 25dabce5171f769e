//! What Prometheus scrapes, the same figures by OTLP where a collector is named, and two health pages.

use std::collections::HashSet;
use std::future::Future;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use futures::stream::BoxStream;
use opentelemetry::metrics::{Meter, MeterProvider as _};
use opentelemetry::{Key, KeyValue};
use opentelemetry_otlp::WithTonicConfig as _;
use opentelemetry_sdk::metrics::SdkMeterProvider;
use prometheus::{Encoder as _, Registry, TextEncoder};
use tonic::service::Routes;
use tonic::transport::Channel;

use crate::driver::Driver;
use crate::ingress::PerAddressLimit;
use crate::ingress::connection_limiter::ClientConnection;
use crate::ingress::serve::serve_http;
use crate::secure::Tls;
use crate::settings::Settings;
use crate::telemetry::{self, Telemetry};

mod calls;
mod machine;
mod measured;
mod raft;
mod routing;

pub use calls::{CallLayer, Calls};
pub use measured::{
    observe_answers, observe_apply, observe_move, observe_refused, observe_sync, observe_write,
    slow_syncs,
};

/// Sets the instruments up, for whoever is to have them: Prometheus on the listener, a collector, or both. The future
/// serves and exports until the node stops.
///
/// # Errors
/// An exporter cannot be used.
pub fn start(
    driver: &Arc<Driver>,
    settings: &Settings,
    (listener, tls): (Option<Readers>, Option<Arc<Tls>>),
    collector: Option<Channel>,
) -> Result<impl Future<Output = ()> + Send + use<>, String> {
    let resource = Telemetry {
        cluster: settings.cluster.clone(),
        node_id: settings.node_id,
        region: settings.region.clone(),
        ..Default::default()
    }
    .resource();
    let mut provider = SdkMeterProvider::builder().with_resource(resource);
    let registry = Registry::new();
    if listener.is_some() {
        let exporter = opentelemetry_prometheus::exporter()
            .with_registry(registry.clone())
            .scope_info_enabled(false)
            // Whoever is woken at night reads which node it is, and needs no join to learn where that stands.
            .with_resource_selector(
                telemetry::WHO
                    .map(Key::from_static_str)
                    .into_iter()
                    .collect::<HashSet<_>>(),
            )
            .build()
            .map_err(|e| e.to_string())?;
        provider = provider.with_reader(exporter);
    }
    let sends = collector.is_some();
    if let Some(collector) = collector {
        let otlp = opentelemetry_otlp::MetricExporter::builder()
            .with_tonic()
            .with_channel(collector)
            .build()
            .map_err(|e| e.to_string())?;
        provider = provider.with_periodic_exporter(otlp);
    }
    let provider = provider.build();
    let wanted = listener.is_some() || sends;
    let leaders = wanted.then(|| {
        let meter = provider.meter("meridian");
        measured::install(&meter);
        raft::observe(&meter, driver);
        machine::observe(&meter, driver);
        routing::observe(&meter, driver);
        if let Some(tls) = tls {
            certificate(&meter, tls);
        }
        raft::leader_changes(&meter, driver)
    });
    let pages = listener.map(|listener| pages(driver, registry, listener));
    let driver = driver.clone();
    Ok(async move {
        let work = async {
            tokio::join!(
                async {
                    if let Some(pages) = pages {
                        pages.await
                    }
                },
                async {
                    if let Some(leaders) = leaders {
                        leaders.await
                    }
                },
                driver.stopped(),
            )
        };
        work.await;
        let ended = match sends {
            // Sends what is left, and waits for it.
            true => tokio::task::spawn_blocking(move || provider.shutdown()).await,
            // Nothing blocks: a thread of its own would have chance decide when a simulated node has stopped.
            false => Ok(provider.shutdown()),
        };
        if let Ok(Err(e)) = ended {
            tracing::warn!(error = %e, "the last figures were not sent");
        }
    })
}

/// Serves what Prometheus scrapes and the two health pages.
fn pages(
    driver: &Arc<Driver>,
    registry: Registry,
    readers: Readers,
) -> impl Future<Output = ()> + Send + use<> {
    let (asked, stop) = (driver.clone(), driver.clone());
    let app = Router::new()
        .route("/metrics", get(move || async move { scrape(&registry) }))
        .route("/healthz", get(|| async { "ok\n" }))
        .route(
            "/readyz",
            get(move || async move {
                match asked.not_ready_reason() {
                    None => (StatusCode::OK, "ready\n".to_owned()),
                    Some(why) => (
                        StatusCode::SERVICE_UNAVAILABLE,
                        format!("not ready: {why}\n"),
                    ),
                }
            }),
        );
    async move {
        let stopped = async move { stop.stopped().await };
        let answers = PerAddressLimit::new(READERS_MAX);
        serve_http(Routes::from(app), readers, answers, stopped).await;
    }
}

/// Who reads the pages.
pub type Readers = BoxStream<'static, ClientConnection>;
/// Connections that they may have at a time, and half as many from one address.
pub const READERS_MAX: usize = 200;

/// Tells ahead when this node will be refused.
fn certificate(meter: &Meter, tls: Arc<Tls>) {
    meter
        .f64_observable_gauge("meridian_certificate_left")
        .with_unit("s")
        .with_description("How long the node's certificate and its authority's are valid yet.")
        .with_callback(move |o| {
            o.observe(tls.left().as_secs_f64(), &[]);
            if let Some(left) = tls.public_left() {
                o.observe(
                    left.as_secs_f64(),
                    &[KeyValue::new("certificate", "public")],
                );
            }
        })
        .build();
}

/// What one scrape is told of an instrument: values and their labels.
type Tell<'a> = &'a mut dyn FnMut(f64, &[KeyValue]);

/// Name, unit as UCUM writes it, and what it tells.
type About = (&'static str, &'static str, &'static str);

/// A figure, and how it is read of something.
type ReadOf<T, V> = (About, fn(&T) -> V);

/// A figure that is read whenever somebody scrapes; what is not told then is gone.
fn gauge(
    meter: &Meter,
    driver: &Arc<Driver>,
    (name, unit, about): About,
    read: impl Fn(&Driver, Tell<'_>) + Send + Sync + 'static,
) {
    let driver = driver.clone();
    meter
        .f64_observable_gauge(name)
        .with_unit(unit)
        .with_description(about)
        .with_callback(move |o| read(&driver, &mut |value, labels| o.observe(value, labels)))
        .build();
}

/// The same for what only grows.
fn counter(
    meter: &Meter,
    driver: &Arc<Driver>,
    (name, unit, about): About,
    read: impl Fn(&Driver, Tell<'_>) + Send + Sync + 'static,
) {
    let driver = driver.clone();
    meter
        .f64_observable_counter(name)
        .with_unit(unit)
        .with_description(about)
        .with_callback(move |o| read(&driver, &mut |value, labels| o.observe(value, labels)))
        .build();
}

fn scrape(registry: &Registry) -> Result<Vec<u8>, StatusCode> {
    let mut page = Vec::new();
    let encoded = TextEncoder::new().encode(&registry.gather(), &mut page);
    encoded
        .map(|()| page)
        .map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
}
