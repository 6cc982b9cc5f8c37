# Alerts for Halley. docs/reference/troubleshooting.md says what to do about them.
groups:
  - name: halley
    rules:
      - alert: HalleyTargetDown
        expr: up{job=~".*halley.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond, or refuses the metrics token."

      - alert: HalleyNoHealthyComet
        expr: halley_balancer_comets{state="healthy"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The balancer {{ $labels.instance }} has no healthy server."

      - alert: HalleyCometDown
        # A balancer forgets a comet that has been down for 15 minutes, and this alert ends with it.
        expr: halley_balancer_comet_state{state="down"} == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The balancer {{ $labels.instance }} finds {{ $labels.comet }} down."

      - alert: HalleyManyCometsFail
        expr: halley_balancer_comets_spared > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Servers that fail their health checks are still in use at {{ $labels.instance }}. Run balancer status, and check the balancer's own network."

      - alert: HalleyHandshakesFail
        # A server that is avoided is tried again about once a minute, which keeps this alert firing.
        expr: |
          sum without (result) (rate(halley_balancer_comet_handshakes_total{result=~"error|timeout"}[3m]))
          / sum without (result) (rate(halley_balancer_comet_handshakes_total[3m])) > 0.5
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: "Most handshakes fail at {{ $labels.comet }}."

      - alert: HalleyHandshakesDenied
        expr: |
          sum without (result) (increase(halley_balancer_comet_handshakes_total{result="denied"}[5m]) > 10)
          / sum without (result) (increase(halley_balancer_comet_handshakes_total[5m]))
          > ignoring (comet) group_left () 0.4 + min without (comet) (
            sum without (result) (increase(halley_balancer_comet_handshakes_total{result="denied"}[5m]))
            / (sum without (result) (increase(halley_balancer_comet_handshakes_total{result=~"accepted|denied"}[5m])) > 10))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.comet }} denies far more handshakes than other servers."

      - alert: HalleyRequestsFail
        expr: sum without (reason) (rate(halley_balancer_answered_total{reason=~"no_comet|timeout|unreachable|full|denied|queue_full|queue_timeout"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The balancer {{ $labels.instance }} keeps failing requests."

      - alert: HalleySessionsUnknown
        expr: sum without (comet) (rate(halley_balancer_unknown_sessions_total[2m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Polls through {{ $labels.instance }} keep reaching servers that do not know their session."

      - alert: HalleyMovesForced
        # The counter appears with its first count, which increase() does not see.
        expr: |
          increase(halley_balancer_moved_total{how="forced"}[10m]) > 0
          or (halley_balancer_moved_total{how="forced"} > 0 unless halley_balancer_moved_total offset 10m)
            and on (job, instance) up offset 10m == 1
        labels: {severity: info}
        annotations:
          summary: "Clients that were moved off {{ $labels.comet }} may have missed messages."

      - alert: HalleyNodeAlone
        expr: halley_cluster_alone == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found no other node by gossip."

      - alert: HalleyLinkMissing
        expr: halley_oort_unreachable == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no link with {{ $labels.comet }}: {{ $labels.reason }}."

      - alert: HalleyCometIsolated
        expr: halley_oort_isolated == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is linked with none of its oort servers."

      - alert: HalleyCometCutOff
        expr: halley_oort_cut_off == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is cut off from the cluster and has taken itself out of service."

      - alert: HalleyQueuesOverflow
        expr: sum without (reason) (rate(halley_comet_drops_total{reason=~"queue_.*|unacked_.*|total_bytes"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps dropping messages because queues are full."

      - alert: HalleyPublishesSlow
        expr: histogram_quantile(0.99, rate(halley_comet_publish_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred {{ $labels.kind }} publishes at {{ $labels.instance }} takes over a second."

      - alert: HalleyBackendFails
        # The result "busy" is left out, because a single user who exceeds their share causes it.
        expr: |
          sum without (result) (rate(halley_comet_backend_requests_total{result=~"failed|down"}[3m]))
          / sum without (result) (rate(halley_comet_backend_requests_total{result=~"yes|no|failed|down"}[3m])) > 0.1
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: "Over 10 % of the {{ $labels.type }} requests from {{ $labels.instance }} to the backend fail."

      - alert: HalleyStoreDown
        expr: halley_comet_store_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the store."

      - alert: HalleyStoreRefuses
        expr: sum without (result) (rate(halley_comet_appends_total{result!="kept"}[2m])) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Durable publishes at {{ $labels.instance }} keep failing. Check the disks of the store."

      - alert: HalleyStoreMismatch
        expr: halley_comet_store_mismatches > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Other comets disagree with {{ $labels.instance }} about durable channels: {{ $labels.reason }}."

      - alert: HalleyStoreHistoryShort
        # Set the hour to the longest absence that your clients should get over without a gap.
        expr: |
          max by (job) (
            halley_comet_store_age_seconds < 3600
            and halley_comet_store_age_seconds < halley_comet_store_max_age_seconds / 2
            and halley_comet_store_bytes > 0.9 * halley_comet_store_max_bytes
          )
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The store is full, so its retention is only {{ $value | humanizeDuration }}."

      - alert: HalleyStoreNodeMissing
        expr: max by (job) (halley_comet_store_nodes_missing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A store node is missing. If another node fails, durable publishes stop."

      - alert: HalleyStoreNodeUnready
        expr: halley_store_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store's node {{ $labels.instance }} cannot write, or has not caught up."

      - alert: HalleyStoreDamaged
        expr: halley_store_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found damage in the store's files."

      - alert: HalleyStoreDiskLow
        expr: halley_store_disk_free_bytes < 0.1 * halley_store_disk_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store's disk at {{ $labels.instance }} is over 90 % full."

      - alert: HalleyBackupsStopped
        # The job scrapes a node exporter that reads /var/lib/halley-backup. A machine without any backup counts too.
        expr: |
          up{job=~".*halley-backup.*"} == 1
          unless on (job, instance) time() - node_textfile_mtime_seconds{file=~".*halley-backup.prom"} < 26 * 3600
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "The machine of {{ $labels.instance }} has made no backup in the last 26 hours."

      - alert: HalleyReloadFailed
        expr: halley_config_last_reload_success == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The changed settings of {{ $labels.instance }} have errors and were not applied. Its log lists the errors."

      - alert: HalleyAccessReloadFailed
        expr: halley_comet_access_last_reload_success == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reload its {{ $labels.file }}. Its log has the error."

      - alert: HalleyCertificateExpires
        expr: halley_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within a week."

      - alert: HalleyFilesRunOut
        expr: (process_open_fds / process_max_fds > 0.9 or process_max_fds - process_open_fds < 120) and on (job, instance) halley_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near its limit on open files."

      - alert: HalleyBalancerRunsShort
        expr: increase(halley_balancer_shortages_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of {{ $labels.resource }}, and holds new clients back."

      - alert: HalleyPanicked
        expr: increase(halley_balancer_panics_total[10m]) > 0 or increase(halley_comet_panics_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has hit a bug in Halley. Its log has the stack trace."
