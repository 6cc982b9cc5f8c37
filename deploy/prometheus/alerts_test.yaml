# promtool test rules alerts_test.yaml
#
# The values are a minute apart. Each fault lasts from about minute 10 to minute 30.
rule_files: [alerts.yaml]

tests:
  - interval: 1m
    input_series:
      - series: up{job="halley",instance="a"}
        values: 1x9 0x19 1x30
    alert_rule_test:
      - {alertname: HalleyTargetDown, eval_time: 11m}
      - alertname: HalleyTargetDown
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "a does not respond, or refuses the metrics token."}
      - {alertname: HalleyTargetDown, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_comets{job="halley",instance="a",state="healthy"}
        values: 3x9 0x19 3x30
      - series: halley_balancer_comets{job="halley",instance="a",state="down"}
        values: 0x60
    alert_rule_test:
      - {alertname: HalleyNoHealthyComet, eval_time: 10m}
      - alertname: HalleyNoHealthyComet
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, state: healthy, severity: critical}
            exp_annotations: {summary: "The balancer a has no healthy server."}
      - {alertname: HalleyNoHealthyComet, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_comet_state{job="halley",instance="a",comet="c",state="down"}
        values: 0x9 1x19 0x30
      - series: halley_balancer_comet_state{job="halley",instance="a",comet="d",state="healthy"}
        values: 1x60
    alert_rule_test:
      - {alertname: HalleyCometDown, eval_time: 12m}
      - alertname: HalleyCometDown
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, state: down, comet: c, severity: warning}
            exp_annotations: {summary: "The balancer a finds c down."}
      - {alertname: HalleyCometDown, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_comets_spared{job="halley",instance="a"}
        values: 0x9 1x19 0x30
    alert_rule_test:
      - {alertname: HalleyManyCometsFail, eval_time: 11m}
      - alertname: HalleyManyCometsFail
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "Servers that fail their health checks are still in use at a. Run balancer status, and check the balancer's own network."}
      - {alertname: HalleyManyCometsFail, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_answered_total{job="halley",instance="a",reason="no_comet"}
        values: 0x9 60+60x19 1200x30
      - series: halley_balancer_answered_total{job="halley",instance="a",reason="drained"}
        values: 0+60x60
    alert_rule_test:
      - {alertname: HalleyRequestsFail, eval_time: 14m}
      - alertname: HalleyRequestsFail
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "The balancer a keeps failing requests."}
      - {alertname: HalleyRequestsFail, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_unknown_sessions_total{job="halley",instance="a",comet="c"}
        values: 0x9 60+60x19 1200x30
      - series: halley_balancer_unknown_sessions_total{job="halley",instance="a",comet="d"}
        values: 0+1x60
    alert_rule_test:
      - {alertname: HalleySessionsUnknown, eval_time: 19m}
      - alertname: HalleySessionsUnknown
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "Polls through a keep reaching servers that do not know their session."}
      - {alertname: HalleySessionsUnknown, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_moved_total{job="halley",instance="a",comet="c",how="forced"}
        values: 0x9 60+60x19 1200x30
      - series: halley_balancer_moved_total{job="halley",instance="a",comet="new",how="forced"}
        values: _x20 3x40
      - series: up{job="halley",instance="a"}
        values: 1x60
      - series: halley_balancer_moved_total{job="halley",instance="not-scraped-before",comet="c",how="forced"}
        values: _x20 3x40
      - series: halley_balancer_moved_total{job="halley",instance="a",comet="c",how="poll"}
        values: 0+60x60
    alert_rule_test:
      - {alertname: HalleyMovesForced, eval_time: 9m}
      - alertname: HalleyMovesForced
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, comet: c, how: forced, severity: info}
            exp_annotations: {summary: "Clients that were moved off c may have missed messages."}
          - exp_labels: {job: halley, instance: a, comet: new, how: forced, severity: info}
            exp_annotations: {summary: "Clients that were moved off new may have missed messages."}
      - {alertname: HalleyMovesForced, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_cluster_alone{job="halley",instance="a"}
        values: 0x9 1x19 0x30
    alert_rule_test:
      - {alertname: HalleyNodeAlone, eval_time: 14m}
      - alertname: HalleyNodeAlone
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "a has found no other node by gossip."}
      - {alertname: HalleyNodeAlone, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_oort_unreachable{job="halley",instance="a",comet="c",reason="refused"}
        values: _x10 1x19 stale
    alert_rule_test:
      - {alertname: HalleyLinkMissing, eval_time: 11m}
      - alertname: HalleyLinkMissing
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, comet: c, reason: refused, severity: critical}
            exp_annotations: {summary: "a has no link with c: refused."}
      - {alertname: HalleyLinkMissing, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_oort_isolated{job="halley",instance="a"}
        values: 0x9 1x19 0x30
    alert_rule_test:
      - {alertname: HalleyCometIsolated, eval_time: 11m}
      - alertname: HalleyCometIsolated
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "a is linked with none of its oort servers."}
      - {alertname: HalleyCometIsolated, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_oort_cut_off{job="halley",instance="a"}
        values: 0x9 1x19 0x30
    alert_rule_test:
      - {alertname: HalleyCometCutOff, eval_time: 11m}
      - alertname: HalleyCometCutOff
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "a is cut off from the cluster and has taken itself out of service."}
      - {alertname: HalleyCometCutOff, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_drops_total{job="halley",instance="a",reason="queue_bytes"}
        values: 0x9 60+60x19 1200x30
      - series: halley_comet_drops_total{job="halley",instance="a",reason="expired"}
        values: 0+60x60
    alert_rule_test:
      - {alertname: HalleyQueuesOverflow, eval_time: 19m}
      - alertname: HalleyQueuesOverflow
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "a keeps dropping messages because queues are full."}
      - {alertname: HalleyQueuesOverflow, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_publish_seconds_bucket{job="halley",instance="a",kind="durable",le="1"}
        values: 0+60x9 594+54x19 1680+60x30
      - series: halley_comet_publish_seconds_bucket{job="halley",instance="a",kind="durable",le="3"}
        values: 0+60x60
      - series: halley_comet_publish_seconds_bucket{job="halley",instance="a",kind="durable",le="+Inf"}
        values: 0+60x60
    alert_rule_test:
      - {alertname: HalleyPublishesSlow, eval_time: 19m}
      - alertname: HalleyPublishesSlow
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, kind: durable, severity: warning}
            exp_annotations: {summary: "One in a hundred durable publishes at a takes over a second."}
      - {alertname: HalleyPublishesSlow, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_store_up{job="halley",instance="a"}
        values: 1x9 0x19 1x30
    alert_rule_test:
      - {alertname: HalleyStoreDown, eval_time: 10m}
      - alertname: HalleyStoreDown
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "a cannot reach the store."}
      - {alertname: HalleyStoreDown, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_appends_total{job="halley",instance="a",result="not_kept"}
        values: 0x9 60+60x19 1200x30
      - series: halley_comet_appends_total{job="halley",instance="a",result="kept"}
        values: 0+60x60
    alert_rule_test:
      - {alertname: HalleyStoreRefuses, eval_time: 12m}
      - alertname: HalleyStoreRefuses
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "Durable publishes at a keep failing. Check the disks of the store."}
      - {alertname: HalleyStoreRefuses, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_store_mismatches{job="halley",instance="a",reason="no_store"}
        values: 0x9 2x19 0x30
    alert_rule_test:
      - {alertname: HalleyStoreMismatch, eval_time: 24m}
      - alertname: HalleyStoreMismatch
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, reason: no_store, severity: warning}
            exp_annotations: {summary: "Other comets disagree with a about durable channels: no_store."}
      - {alertname: HalleyStoreMismatch, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_config_last_reload_success{job="halley",instance="a"}
        values: 1x9 0x19 1x30
    alert_rule_test:
      - {alertname: HalleyReloadFailed, eval_time: 10m}
      - alertname: HalleyReloadFailed
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "The changed settings of a have errors and were not applied. Its log lists the errors."}
      - {alertname: HalleyReloadFailed, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_tls_certificate_expiry_timestamp_seconds{job="halley",instance="a"}
        values: 605400x29 9000000x30
    alert_rule_test:
      - {alertname: HalleyCertificateExpires, eval_time: 9m}
      - alertname: HalleyCertificateExpires
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "A certificate of a expires within a week."}
      - {alertname: HalleyCertificateExpires, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: process_open_fds{job="halley",instance="a"}
        values: 800x9 950x19 800x30
      - series: process_max_fds{job="halley",instance="a"}
        values: 1000x60
      - series: halley_build_info{job="halley",instance="a",version="1"}
        values: 1x60
      - series: process_open_fds{job="halley",instance="small"}
        values: 100x9 156x19 100x30
      - series: process_max_fds{job="halley",instance="small"}
        values: 256x60
      - series: halley_build_info{job="halley",instance="small",version="1"}
        values: 1x60
      - series: process_open_fds{job="other"}
        values: 999x60
      - series: process_max_fds{job="other"}
        values: 1000x60
    alert_rule_test:
      - {alertname: HalleyFilesRunOut, eval_time: 14m}
      - alertname: HalleyFilesRunOut
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "a is near its limit on open files."}
          - exp_labels: {job: halley, instance: small, severity: warning}
            exp_annotations: {summary: "small is near its limit on open files."}
      - {alertname: HalleyFilesRunOut, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_panics_total{job="halley",instance="a"}
        values: 0x19 1x40
      - series: halley_balancer_panics_total{job="halley",instance="b"}
        values: 0x19 1x40
    alert_rule_test:
      - {alertname: HalleyPanicked, eval_time: 9m}
      - alertname: HalleyPanicked
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "a has hit a bug in Halley. Its log has the stack trace."}
          - exp_labels: {job: halley, instance: b, severity: warning}
            exp_annotations: {summary: "b has hit a bug in Halley. Its log has the stack trace."}
      - {alertname: HalleyPanicked, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_store_age_seconds{job="halley",instance="a"}
        values: 120x29 7200x30
      - series: halley_comet_store_max_age_seconds{job="halley",instance="a"}
        values: 86400x60
      - series: halley_comet_store_bytes{job="halley",instance="a"}
        values: 10x9 99x50
      - series: halley_comet_store_max_bytes{job="halley",instance="a"}
        values: 100x60
    alert_rule_test:
      - {alertname: HalleyStoreHistoryShort, eval_time: 9m}
      - alertname: HalleyStoreHistoryShort
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, severity: warning}
            exp_annotations: {summary: "The store is full, so its retention is only 2m 0s."}
      - {alertname: HalleyStoreHistoryShort, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_store_nodes_missing{job="halley",instance="a"}
        values: 0x9 1x19 0x30
    alert_rule_test:
      - {alertname: HalleyStoreNodeMissing, eval_time: 9m}
      - alertname: HalleyStoreNodeMissing
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, severity: warning}
            exp_annotations: {summary: "A store node is missing. If another node fails, durable publishes stop."}
      - {alertname: HalleyStoreNodeMissing, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_store_ready{job="halley",instance="a"}
        values: 1x9 0x19 1x30
    alert_rule_test:
      - {alertname: HalleyStoreNodeUnready, eval_time: 9m}
      - alertname: HalleyStoreNodeUnready
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "The store's node a cannot write, or has not caught up."}
      - {alertname: HalleyStoreNodeUnready, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_store_damaged{job="halley",instance="a"}
        values: 0x9 1x19 0x30
    alert_rule_test:
      - {alertname: HalleyStoreDamaged, eval_time: 9m}
      - alertname: HalleyStoreDamaged
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: critical}
            exp_annotations: {summary: "a has found damage in the store's files."}
      - {alertname: HalleyStoreDamaged, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_store_disk_free_bytes{job="halley",instance="a"}
        values: 11x9 9x19 50x30
      - series: halley_store_disk_bytes{job="halley",instance="a"}
        values: 100x60
    alert_rule_test:
      - {alertname: HalleyStoreDiskLow, eval_time: 9m}
      - alertname: HalleyStoreDiskLow
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, severity: warning}
            exp_annotations: {summary: "The store's disk at a is over 90 % full."}
      - {alertname: HalleyStoreDiskLow, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_shortages_total{job="halley",instance="a",resource="ports"}
        values: 0x9 1+1x19 20x30
    alert_rule_test:
      - {alertname: HalleyBalancerRunsShort, eval_time: 9m}
      - alertname: HalleyBalancerRunsShort
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, resource: ports, severity: critical}
            exp_annotations: {summary: "a is short of ports, and holds new clients back."}
      - {alertname: HalleyBalancerRunsShort, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="c",result="accepted"}
        values: 0+60x9 540x19 540+60x30
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="c",result="error"}
        values: 0x9 0+1x19 19x30
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="c",result="denied"}
        values: 0x60
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="d",result="accepted"}
        values: 0+60x9 540x19 540+60x30
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="d",result="denied"}
        values: 0x9 0+60x19 1140x30
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="e",result="accepted"}
        values: 0+60x60
      - series: halley_balancer_comet_handshakes_total{job="halley",instance="a",comet="e",result="denied"}
        values: 0+6x60
    alert_rule_test:
      - {alertname: HalleyHandshakesFail, eval_time: 12m}
      - alertname: HalleyHandshakesFail
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, comet: c, severity: warning}
            exp_annotations: {summary: "Most handshakes fail at c."}
      - {alertname: HalleyHandshakesFail, eval_time: 45m}
      - {alertname: HalleyHandshakesDenied, eval_time: 12m}
      - alertname: HalleyHandshakesDenied
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, comet: d, severity: warning}
            exp_annotations: {summary: "d denies far more handshakes than other servers."}
      - {alertname: HalleyHandshakesDenied, eval_time: 45m}

  # Handshakes fail. Refused subscribes, a few failed calls and one user's excess of calls raise no alert.
  - interval: 1m
    input_series:
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="handshake",result="yes"}
        values: 0+60x9 540x19 540+60x30
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="handshake",result="failed"}
        values: 0x9 0+1x19 19x30
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="handshake",result="down"}
        values: 0x9 0+59x19 1121x30
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="subscribe",result="no"}
        values: 0+600x60
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="subscribe",result="failed"}
        values: 0x60
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="call",result="yes"}
        values: 0+60x60
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="call",result="failed"}
        values: 0+3x60
      - series: halley_comet_backend_requests_total{job="halley",instance="a",type="call",result="busy"}
        values: 0+600x60
    alert_rule_test:
      - {alertname: HalleyBackendFails, eval_time: 12m}
      - alertname: HalleyBackendFails
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, type: handshake, severity: critical}
            exp_annotations: {summary: "Over 10 % of the handshake requests from a to the backend fail."}
      - {alertname: HalleyBackendFails, eval_time: 45m}

  - interval: 1m
    input_series:
      - series: halley_comet_access_last_reload_success{job="halley",instance="a",file="rules"}
        values: 1x9 0x19 1x30
      - series: halley_comet_access_last_reload_success{job="halley",instance="a",file="keys"}
        values: 1x25 0 0 1x32
    alert_rule_test:
      - {alertname: HalleyAccessReloadFailed, eval_time: 11m}
      - alertname: HalleyAccessReloadFailed
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley, instance: a, file: rules, severity: warning}
            exp_annotations: {summary: "a cannot reload its rules. Its log has the error."}
      - {alertname: HalleyAccessReloadFailed, eval_time: 45m}

  # The last backup of a turns 26 hours old at minute 10, and b has none before minute 30. The job of c is not for backups.
  - interval: 1m
    input_series:
      - series: up{job="halley-backup",instance="a"}
        values: 1x60
      - series: node_textfile_mtime_seconds{job="halley-backup",instance="a",file="/var/lib/halley-backup/halley-backup.prom"}
        values: -93000x29 1800x30
      - series: up{job="halley-backup",instance="b"}
        values: _x10 1x50
      - series: node_textfile_mtime_seconds{job="halley-backup",instance="b",file="halley-backup.prom"}
        values: _x30 1800x30
      - series: up{job="halley",instance="c"}
        values: 1x60
    alert_rule_test:
      - {alertname: HalleyBackupsStopped, eval_time: 9m}
      - alertname: HalleyBackupsStopped
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: halley-backup, instance: a, severity: warning}
            exp_annotations: {summary: "The machine of a has made no backup in the last 26 hours."}
          - exp_labels: {job: halley-backup, instance: b, severity: warning}
            exp_annotations: {summary: "The machine of b has made no backup in the last 26 hours."}
      - {alertname: HalleyBackupsStopped, eval_time: 45m}
