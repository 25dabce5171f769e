//! A mock OTLP collector that stores the raw messages it receives.

use std::convert::Infallible;
use std::future::{Future, Ready, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::StreamExt as _;
use meridian_environment::env::IncomingConnection;
use meridian_tls::{ServerConfig, TlsAcceptor};
use prost::Message as _;
use prost::bytes::Buf as _;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http;
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// The subset of the OTLP messages that tests inspect.
pub mod otlp {
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct TraceExport {
        #[prost(message, repeated, tag = "1")]
        pub resources: Vec<ResourceSpans>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct ResourceSpans {
        #[prost(message, optional, tag = "1")]
        pub resource: Option<Resource>,
        #[prost(message, repeated, tag = "2")]
        pub scopes: Vec<SpanScope>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct SpanScope {
        #[prost(message, repeated, tag = "2")]
        pub spans: Vec<OtlpSpan>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct OtlpSpan {
        #[prost(bytes = "vec", tag = "1")]
        pub trace: Vec<u8>,
        #[prost(bytes = "vec", tag = "2")]
        pub id: Vec<u8>,
        #[prost(string, tag = "3")]
        pub state: String,
        #[prost(bytes = "vec", tag = "4")]
        pub parent: Vec<u8>,
        #[prost(string, tag = "5")]
        pub name: String,
        #[prost(message, repeated, tag = "9")]
        pub attributes: Vec<Attribute>,
        #[prost(message, repeated, tag = "13")]
        pub links: Vec<SpanLink>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct SpanLink {
        #[prost(bytes = "vec", tag = "2")]
        pub span: Vec<u8>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct MetricsExport {
        #[prost(message, repeated, tag = "1")]
        pub resources: Vec<ResourceMetrics>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct ResourceMetrics {
        #[prost(message, optional, tag = "1")]
        pub resource: Option<Resource>,
        #[prost(message, repeated, tag = "2")]
        pub scopes: Vec<MetricScope>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct MetricScope {
        #[prost(message, repeated, tag = "2")]
        pub metrics: Vec<Metric>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Metric {
        #[prost(string, tag = "1")]
        pub name: String,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Resource {
        #[prost(message, repeated, tag = "1")]
        pub attributes: Vec<Attribute>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Attribute {
        #[prost(string, tag = "1")]
        pub key: String,
        #[prost(message, optional, tag = "2")]
        pub value: Option<AttributeValue>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct AttributeValue {
        #[prost(string, tag = "1")]
        pub text: String,
        #[prost(int64, tag = "3")]
        pub number: i64,
    }

    /// Returns the value of the attribute `key`.
    pub fn value(attributes: &[Attribute], key: &str) -> Option<AttributeValue> {
        let found = attributes.iter().find(|a| a.key == key);
        found.and_then(|a| a.value.clone())
    }

    /// Returns the id of the sending node.
    pub fn sender_id(resource: Option<&Resource>) -> i64 {
        let value = resource.and_then(|r| value(&r.attributes, "meridian.node"));
        value.map_or(0, |v| v.number)
    }
}

/// Received messages, still encoded.
pub type RawExports = Vec<Vec<u8>>;

pub struct Collector {
    /// The value for `--otlp`.
    pub address: String,
    pub traces: watch::Receiver<RawExports>,
    pub metrics: watch::Receiver<RawExports>,
}

impl Collector {
    /// Listens on loopback, optionally with TLS.
    pub async fn start(tls: Option<Arc<ServerConfig>>) -> Self {
        let (keep_traces, traces) = watch::channel(RawExports::new());
        let (keep_metrics, metrics) = watch::channel(RawExports::new());
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let scheme = if tls.is_some() { "https" } else { "http" };
        let incoming = TcpListenerStream::new(listener).then(move |came| {
            let tls = tls.clone();
            async move {
                let stream = came?;
                match tls {
                    Some(tls) => {
                        let greeted = TlsAcceptor::from(tls).accept(stream).await;
                        greeted.map(IncomingConnection::new)
                    }
                    None => Ok(IncomingConnection::new(stream)),
                }
            }
        });
        let server = Server::builder()
            .add_service(Export::<true>(keep_traces))
            .add_service(Export::<false>(keep_metrics))
            .serve_with_incoming(incoming);
        tokio::spawn(server);
        Self {
            address: format!("{scheme}://{address}"),
            traces,
            metrics,
        }
    }
}

/// Returns the spans of a trace, each with the node that sent it.
pub fn spans(exports: &[Vec<u8>], trace: &str) -> Vec<(i64, otlp::OtlpSpan)> {
    let mut found = Vec::new();
    for message in exports {
        let sent = otlp::TraceExport::decode(&message[..]).expect("spans");
        for of in sent.resources {
            let node = otlp::sender_id(of.resource.as_ref());
            let spans = of.scopes.into_iter().flat_map(|s| s.spans);
            let ours = spans.filter(|s| hex(&s.trace) == trace);
            found.extend(ours.map(|s| (node, s)));
        }
    }
    found
}

/// Returns the nodes that sent a metric.
pub fn nodes_reporting(exports: &[Vec<u8>], metric: &str) -> Vec<i64> {
    let sent = exports.iter().flat_map(|message| {
        otlp::MetricsExport::decode(&message[..])
            .expect("metrics")
            .resources
    });
    let matching = sent.filter(|of| {
        let mut metrics = of.scopes.iter().flat_map(|s| &s.metrics);
        metrics.any(|m| m.name == metric)
    });
    let mut nodes: Vec<_> = matching
        .map(|of| otlp::sender_id(of.resource.as_ref()))
        .collect();
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

/// One of a collector's services: for traces, or for metrics.
#[derive(Clone)]
struct Export<const TRACES: bool>(watch::Sender<RawExports>);

impl NamedService for Export<true> {
    const NAME: &'static str = "opentelemetry.proto.collector.trace.v1.TraceService";
}

impl NamedService for Export<false> {
    const NAME: &'static str = "opentelemetry.proto.collector.metrics.v1.MetricsService";
}

impl<const TRACES: bool> tower::Service<http::Request<Body>> for Export<TRACES> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<http::Response<Body>, Infallible>> + Send>>;
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }
    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let keep = ExportRecorder(self.0.clone());
        Box::pin(async move { Ok(Grpc::new(RawExportCodec).unary(keep, request).await) })
    }
}

struct ExportRecorder(watch::Sender<RawExports>);

impl UnaryService<Vec<u8>> for ExportRecorder {
    type Response = ();
    type Future = Ready<Result<Response<()>, Status>>;
    fn call(&mut self, request: Request<Vec<u8>>) -> Self::Future {
        self.0.send_modify(|kept| kept.push(request.into_inner()));
        ready(Ok(Response::new(())))
    }
}

/// A codec that reads raw bytes and writes empty responses.
struct RawExportCodec;

impl Codec for RawExportCodec {
    type Encode = ();
    type Decode = Vec<u8>;
    type Encoder = Self;
    type Decoder = Self;
    fn encoder(&mut self) -> Self {
        Self
    }
    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for RawExportCodec {
    type Item = ();
    type Error = Status;
    fn encode(&mut self, (): (), _: &mut EncodeBuf<'_>) -> Result<(), Status> {
        Ok(())
    }
}

impl Decoder for RawExportCodec {
    type Item = Vec<u8>;
    type Error = Status;
    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        let length = from.remaining();
        Ok(Some(from.copy_to_bytes(length).to_vec()))
    }
}
