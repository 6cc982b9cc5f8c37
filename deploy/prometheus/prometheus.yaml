# One job for each cloud, with "halley" in its name, and the admin listeners of all its balancers, comets and store nodes.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: halley
    authorization:
      credentials_file: metrics-token # holds HALLEY_METRICS_TOKEN
    static_configs:
      - targets: [10.0.0.1:9090, 10.0.0.2:9090, 10.0.0.3:9090]
