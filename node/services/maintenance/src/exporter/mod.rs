//! Exports metrics to Prometheus and over OTLP, and serves `/healthz` and `/readyz`.

use std::collections::HashSet;
use std::future::Future;
use std::sync::Arc;

use crate::backup::schedule::BackupSchedule;
use axum::Router;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::Driver;
use meridian_engine::gauges::register_gauge;
use meridian_environment::env::Connections;
use meridian_environment::otlp;
use meridian_environment::tls::Tls;
use meridian_reports::Reporting;
use meridian_telemetry::export::{self, OtlpSignal, OtlpTransport};
use meridian_telemetry::metrics;
use meridian_telemetry::traces::{self, Telemetry};
use opentelemetry::metrics::{Meter, MeterProvider as _};
use opentelemetry::{Key, KeyValue};
use opentelemetry_sdk::metrics::SdkMeterProvider;
use prometheus::{Registry, TEXT_FORMAT, TextEncoder};
use tokio::sync::Mutex;

mod customers;
mod port;
mod raft;
mod routing;
mod system;
mod waiting;

use self::port::serve_metrics_port;
pub use self::waiting::{explain_stuck_start, serve_waiting_probes};

/// Registers the instruments for Prometheus, an OTLP collector, or both. The returned future serves
/// and exports until the node stops.
///
/// # Errors
/// The exporter for Prometheus cannot be built. A problem with the collector is only reported.
pub fn start_exporters(
    context: &NodeContext,
    reporting: Arc<Reporting>,
    backups: Option<Arc<BackupSchedule>>,
    listener: Option<Connections>,
) -> Result<BoxFuture<'static, ()>, String> {
    let NodeContext {
        driver, settings, ..
    } = context;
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
            // Label every series with its node and region, so that alerts need no join.
            .with_resource_selector(
                traces::NODE_LABELS
                    .map(Key::from_static_str)
                    .into_iter()
                    .collect::<HashSet<_>>(),
            )
            .build()
            .map_err(|e| e.to_string())?;
        provider = provider.with_reader(exporter);
    }

    let exporter = otlp::open_transport(OtlpSignal::Metrics, settings, &*context.env.network)
        .and_then(|to| to.map(OtlpTransport::build_metric_exporter).transpose());
    let sends = matches!(exporter, Ok(Some(_)));
    match exporter {
        Ok(Some(exporter)) => provider = provider.with_periodic_exporter(exporter),
        Ok(None) => {}
        Err(problem) => export::report_problem(OtlpSignal::Metrics, &problem),
    }

    let provider = provider.build();
    let wanted = listener.is_some() || sends;
    let leaders = wanted.then(|| {
        let meter = provider.meter("meridian");
        metrics::install_instruments(&meter);
        raft::register_metrics(&meter, driver);
        system::register_metrics(&meter, driver);
        system::register_tasks(&meter, driver, context.env.client_runtime.clone());
        routing::register_metrics(&meter, driver);
        customers::register_metrics(&meter, driver);
        register_store_lag(&meter, driver, reporting);
        meridian_integrations::hooks::register_hook_gauges(&meter, driver);
        meridian_integrations::secrets::register_secret_gauge(&meter, context);
        if let Some(tls) = context.tls.clone() {
            register_certificate_expiry(&meter, tls);
        }
        if let Some(schedule) = backups {
            register_backup_age(&meter, driver, schedule);
        }
        raft::count_leader_changes(&meter, driver)
    });
    let pages = listener.map(|listener| serve_endpoints(context, registry, listener));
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
                driver.lifecycle().stopped(),
            )
        };
        work.await;
        let ended = match sends {
            // Blocks until the remaining metrics are sent.
            true => tokio::task::spawn_blocking(move || provider.shutdown()).await,
            // Does not block. A separate thread would make the simulation nondeterministic.
            false => Ok(provider.shutdown()),
        };
        if let Ok(Err(e)) = ended {
            tracing::warn!(error = %e, "failed to flush metrics");
        }
    }
    .boxed())
}

/// Serves `/metrics`, `/healthz` and `/readyz`.
fn serve_endpoints(
    context: &NodeContext,
    registry: Registry,
    connections: Connections,
) -> impl Future<Output = ()> + Send + use<> {
    // Scrapes take turns, so that a flood of them leaves threads for the probes and for Raft.
    let registry = Arc::new(Mutex::new(registry));
    let driver = &context.driver;
    let (probed, stop) = (driver.clone(), driver.clone());
    let app = Router::new()
        .route(
            "/metrics",
            get(move || async move { scrape(&*registry.lock().await) }),
        )
        .route("/healthz", get(|| async { "ok\n" }))
        .route(
            "/readyz",
            get(move |uri: Uri| async move {
                // Certificates tend to expire together. Kubernetes would then take every pod out
                // of its service, although the nodes still serve chats through an ingress.
                let is_excused =
                    uri.query() == Some("exclude=certificate") && probed.can_serve_connected();
                match probed.not_ready_reason().filter(|_| !is_excused) {
                    None => (StatusCode::OK, "ready\n".to_owned()),
                    Some(why) => (
                        StatusCode::SERVICE_UNAVAILABLE,
                        format!("not ready: {why}\n"),
                    ),
                }
            }),
        );

    let stopped = async move { stop.lifecycle().stopped().await };
    serve_metrics_port(app, connections, context.tls.clone(), stopped)
}

/// Registers the gauge for certificate expiry.
fn register_certificate_expiry(meter: &Meter, tls: Arc<Tls>) {
    meter
        .f64_observable_gauge("meridian_certificate_left")
        .with_unit("s")
        .with_description("Time until the node's certificate or its CA expires.")
        .with_callback(move |o| {
            o.observe(tls.expires_in().as_secs_f64(), &[]);
            if let Some(left) = tls.public_expires_in() {
                o.observe(
                    left.as_secs_f64(),
                    &[KeyValue::new("certificate", "public")],
                );
            }
        })
        .build();
}

/// Registers the gauges of scheduled backups.
fn register_backup_age(meter: &Meter, driver: &Arc<Driver>, schedule: Arc<BackupSchedule>) {
    let interval = schedule.interval().as_secs_f64();
    let about = "Time between scheduled backups.";
    let info = ("meridian_backup_interval", "s", about);
    register_gauge(meter, driver, info, move |_, emit| emit(interval, &[]));

    let about = "Current failures of this node to write, thin or update backups.";
    let info = ("meridian_backup_failures", "{failure}", about);
    let observed = schedule.clone();
    register_gauge(meter, driver, info, move |_, emit| {
        emit(observed.report_status().failures.len() as f64, &[]);
    });

    let about =
        "Age of the newest complete or lossy backup. Without one, the time since the node started.";
    let info = ("meridian_backup_age", "s", about);
    register_gauge(meter, driver, info, move |_, emit| {
        emit(schedule.report_status().unprotected.as_secs_f64(), &[]);
    });
}

/// Registers the gauge of the store for search and reports.
fn register_store_lag(meter: &Meter, driver: &Arc<Driver>, reporting: Arc<Reporting>) {
    let about = "Time since the store for search and reports was last current.";
    let info = ("meridian.reporting.lag", "s", about);
    register_gauge(meter, driver, info, move |_, emit| {
        emit(reporting.report_health().lag.as_secs_f64(), &[]);
    });
}

/// Returns the page of metrics. Prometheus 3 rejects a page that does not name its format.
fn scrape(registry: &Registry) -> Result<Response, StatusCode> {
    let page = TextEncoder::new().encode_to_string(&registry.gather());
    let page = page.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;

    let content_type = format!("{TEXT_FORMAT}; charset=utf-8");
    Ok(([(header::CONTENT_TYPE, content_type)], page).into_response())
}
