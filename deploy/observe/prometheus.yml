# Scrapes Meridian and evaluates its alerts. Set `targets` to the --metrics-listen addresses of your
# nodes, then run:
# prometheus --config.file=prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # MeridianNodeDown depends on this job name.
  - job_name: meridian
    # If the nodes use TLS:
    # scheme: https
    # tls_config: {ca_file: ca.pem}
    static_configs:
      - targets: [127.0.0.1:9101]
