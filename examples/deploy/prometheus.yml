# Paths start at this file's folder.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The rules and the dashboard treat each job as one cluster. Begin its name with `yakt`.
  - job_name: yakt
    scheme: https
    tls_config:
      ca_file: ca.pem
    # A token with the role `read`.
    authorization:
      credentials_file: prometheus.token
    # Each node reports its own state, so a proxy cannot stand in for them.
    static_configs:
      - targets:
          - yakt-1.example.com:5011
          - yakt-2.example.com:5011
          - yakt-3.example.com:5011
          - yakt-4.example.com:5011
          - yakt-5.example.com:5011
