# Scrapes the cluster of `synod dev`. Use one job for each cluster, with a name that begins with "synod".
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: synod
    # With TLS, Prometheus would choose HTTP/2, which replicas use only for gRPC.
    enable_http2: false
    static_configs:
      - targets: ['127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103']
