# Scrapes the cluster of `synod dev`. Use one job for each cluster, with a name that begins with "synod".
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: synod
    static_configs:
      - targets: ['127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103']
