# OpenTelemetry collector for Meridian. Nodes send it traces and metrics
# (OTEL_EXPORTER_OTLP_ENDPOINT=https://COLLECTOR:4317). It forwards traces over OTLP and exposes
# metrics to Prometheus.
# Metric names match those of the nodes, so the same dashboards and alerts work.
# Scrape either the nodes or the collector, not both.
receivers:
  otlp:
    protocols:
      grpc:
        endpoint: 0.0.0.0:4317
        # The certificate must match the host name that nodes connect to. The client CA is the
        # nodes' --ca, which keeps other senders out. A collector on each node's machine can listen
        # on 127.0.0.1 without TLS.
        tls: {cert_file: /etc/otelcol/tls.crt, key_file: /etc/otelcol/tls.key, client_ca_file: /etc/otelcol/ca.crt}

processors:
  memory_limiter: {check_interval: 1s, limit_percentage: 75, spike_limit_percentage: 20}
  batch: {timeout: 1s}
  # Keeps every chat's trace, failed and slow calls, and 5% of the other calls. The decision is
  # delayed, so all spans of a trace must reach the same collector. Late spans, such as an agent's
  # answer, follow the cached decision.
  tail_sampling:
    decision_wait: 20s
    decision_cache: {sampled_cache_size: 500000, non_sampled_cache_size: 500000}
    policies:
      - name: chats
        type: string_attribute
        string_attribute: {key: meridian.chat.id, values: [".+"], enabled_regex_matching: true}
      - {name: wrong, type: status_code, status_code: {status_codes: [ERROR]}}
      # Checks single spans. The trace of an agent's stream lasts for hours, so it is always slow.
      - name: slow
        type: ottl_condition
        ottl_condition: {error_mode: ignore, span: ["end_time_unix_nano - start_time_unix_nano > 1000000000"]}
      - {name: others, type: probabilistic, probabilistic: {sampling_percentage: 5}}

exporters:
  # Any trace backend that supports OTLP.
  otlp/traces:
    endpoint: ${env:TRACES_ENDPOINT}
  prometheus:
    endpoint: 0.0.0.0:9464
    # Adds cluster, node and region labels to every metric, as a direct scrape does.
    resource_to_telemetry_conversion: {enabled: true}
    # Must exceed the nodes' export interval of one minute.
    metric_expiration: 3m

extensions:
  health_check: {endpoint: 0.0.0.0:13133}

service:
  extensions: [health_check]
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter, tail_sampling, batch]
      exporters: [otlp/traces]
    metrics:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [prometheus]
