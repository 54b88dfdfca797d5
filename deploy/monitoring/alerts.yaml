# Alerts for a cluster of Drystone, by the names and thresholds that etcd's users know.
#
# The job's name must hold "etcd" or "drystone". etcdGRPCRequestsSlow needs --metrics=extensive.
groups:
  - name: etcd
    rules:
      - alert: etcdMembersDown
        expr: |
          sum by (job) (up{job=~".*(etcd|drystone).*"} == bool 0) > 0
          or
          count by (job) (
            sum by (job, To) (rate(etcd_network_peer_sent_failures_total{job=~".*(etcd|drystone).*"}[2m])) > 0.01
          ) > 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value }} member(s) are down or cannot be reached.'
          description: 'Look at the processes that do not answer, and at the network between the members.'
          runbook_url: docs/operate/runbook.md#etcdmembersdown
      - alert: etcdInsufficientMembers
        expr: |
          sum by (job) (up{job=~".*(etcd|drystone).*"} == bool 1) < floor(count by (job) (up{job=~".*(etcd|drystone).*"}) / 2) + 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: only {{ $value }} member(s) are up, fewer than a majority.'
          description: 'Nothing can be written until a majority is up again. Start what is down before anything else.'
          runbook_url: docs/operate/runbook.md#etcdinsufficientmembers
      - alert: etcdNoLeader
        expr: |
          etcd_server_has_leader{job=~".*(etcd|drystone).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} has no leader.'
          description: 'The member cannot reach a majority, or no majority is up.'
          runbook_url: docs/operate/runbook.md#etcdnoleader
      - alert: etcdHighNumberOfLeaderChanges
        expr: |
          max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*(etcd|drystone).*"}[15m])) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} leader changes in 15 minutes.'
          description: 'Slow disks, a slow network or overloaded CPUs cause elections. Compare fsync and round trips.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberofleaderchanges
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*",grpc_code=~"Unknown|DeadlineExceeded|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss"}[5m]))
            / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*"}[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} % of {{ $labels.grpc_method }} fail on {{ $labels.instance }}.'
          description: 'The code in grpc_server_handled_total says why.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*",grpc_code=~"Unknown|DeadlineExceeded|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss"}[5m]))
            / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*"}[5m])) > 5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} % of {{ $labels.grpc_method }} fail on {{ $labels.instance }}.'
          description: 'The code in grpc_server_handled_total says why.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdGRPCRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, grpc_service, grpc_method, le) (rate(grpc_server_handling_seconds_bucket{job=~".*(etcd|drystone).*",grpc_type="unary",grpc_method!="Defragment"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the 99th percentile of {{ $labels.grpc_method }} is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'Needs --metrics=extensive. Look at fsync, at the apply lag, and at large lists.'
          runbook_url: docs/operate/runbook.md#etcdgrpcrequestsslow
      - alert: etcdMemberCommunicationSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the round trip from {{ $labels.instance }} to {{ $labels.To }} takes {{ $value | humanizeDuration }}.'
          description: 'Every write waits for a round trip to a majority.'
          runbook_url: docs/operate/runbook.md#etcdmembercommunicationslow
      - alert: etcdHighNumberOfFailedProposals
        expr: |
          rate(etcd_server_proposals_failed_total{job=~".*(etcd|drystone).*"}[15m]) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} proposals a second fail on {{ $labels.instance }}.'
          description: 'There is no leader for a while, or no majority answers in time.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberoffailedproposals
      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the 99th percentile of a sync is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'The disk of the log is too slow, or shared with something that is busy.'
          runbook_url: docs/operate/runbook.md#etcdhighfsyncdurations
      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the 99th percentile of a sync is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'The disk of the log is too slow, or shared with something that is busy.'
          runbook_url: docs/operate/runbook.md#etcdhighfsyncdurations
      - alert: etcdHighCommitDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the store takes {{ $value | humanizeDuration }} for a batch on {{ $labels.instance }}.'
          description: 'The store throttles writes: see drystone_store_compaction_backlog_bytes.'
          runbook_url: docs/operate/runbook.md#etcdhighcommitdurations
      - alert: etcdDatabaseQuotaLowSpace
        expr: |
          100 * last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|drystone).*"}[5m])
            / (last_over_time(etcd_server_quota_backend_bytes{job=~".*(etcd|drystone).*"}[5m]) > 0) > 95
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} % of the quota is in use on {{ $labels.instance }}.'
          description: 'Compact, delete what is not needed, or raise --quota-backend-bytes. At 100 % writes stop, until there is room again.'
          runbook_url: docs/operate/runbook.md#etcddatabasequotalowspace
      - alert: etcdExcessiveDatabaseGrowth
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|drystone).*"}[4h], 4 * 3600)
            > (etcd_server_quota_backend_bytes{job=~".*(etcd|drystone).*"} > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: at this rate {{ $labels.instance }} is at its quota within four hours.'
          description: 'Find out who writes, and whether history is compacted.'
          runbook_url: docs/operate/runbook.md#etcdexcessivedatabasegrowth
      - alert: etcdDatabaseHighFragmentationRatio
        expr: |
          etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|drystone).*"} / etcd_mvcc_db_total_size_in_bytes{job=~".*(etcd|drystone).*"} < 0.5
          and
          etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|drystone).*"} > 100 * 1024 * 1024
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: only {{ $value | humanizePercentage }} of the store of {{ $labels.instance }} is in use.'
          description: 'The store frees space automatically. If this lasts, its compaction does not keep up.'
          runbook_url: docs/operate/runbook.md#etcddatabasehighfragmentationratio
  - name: drystone
    rules:
      - alert: drystoneSetAside
        expr: |
          drystone_digest_set_aside{job=~".*(etcd|drystone).*"} == 1
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the data of {{ $labels.instance }} differs from the majority; the member is quarantined and serves no clients.'
          description: 'If this lasts, its log says why it does not repair itself. Then stop it, remove it from the cluster, and let it join again with an empty data directory.'
          runbook_url: docs/operate/runbook.md#drystonesetaside
      - alert: drystoneLogDamaged
        expr: |
          drystone_log_damaged{job=~".*(etcd|drystone).*"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the write-ahead log of {{ $labels.instance }} is damaged; the member could not start again.'
          description: 'Its log says why it does not repair itself. If it is the only member, save a snapshot now.'
          runbook_url: docs/operate/runbook.md#drystonelogdamaged
      - alert: drystoneDataUnconfirmed
        expr: |
          drystone_digest_unconfirmed_seconds{job=~".*(etcd|drystone).*"} > 900
          unless drystone_migration_open{job=~".*(etcd|drystone).*"} == 1
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: for 15 minutes no majority is known to have the data of {{ $labels.instance }}.'
          description: 'Start the members that are down, or finish the upgrade. If all run, compare them with endpoint hashkv.'
          runbook_url: docs/operate/runbook.md#drystonedataunconfirmed
      - alert: drystoneMixedModeWithoutEtcd
        expr: |
          drystone_migration_open{job=~".*(etcd|drystone).*"} == 1
          and drystone_migration_etcd_members{job=~".*(etcd|drystone).*"} == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} is still in mixed mode, although no member runs etcd.'
          description: 'Repair, fast failover, tenants and leader priorities are off. Run drystone ctl migrate finish.'
          runbook_url: docs/operate/runbook.md#drystonemixedmodewithoutetcd
      - alert: drystoneOtherHistory
        expr: |
          drystone_members_of_other_history{job=~".*(etcd|drystone).*"} > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} refuses members, because only some were restored or founded again.'
          description: 'Decide whose data is wanted, and stop the other members. Then replace or restore them.'
          runbook_url: docs/operate/runbook.md#drystoneotherhistory
      - alert: drystoneRepaired
        expr: |
          time() - (drystone_repair_seconds{job=~".*(etcd|drystone).*"} > 0) < 86400
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} has repaired damaged data within the last day.'
          description: 'Check its disk and memory. Its log names the damaged files, which can be removed.'
          runbook_url: docs/operate/runbook.md#drystonerepaired
      - alert: drystoneMembersDiffer
        expr: |
          drystone_migration_differing_members{job=~".*(etcd|drystone).*"} > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the data of {{ $labels.instance }} differs from another member in a cluster that is open to etcd.'
          description: 'Replace no further members, and run drystone ctl migrate status.'
          runbook_url: docs/operate/runbook.md#drystonemembersdiffer
      - alert: drystonePrefixNearQuota
        expr: |
          max by (job, prefix, tenant) (
            100 * drystone_prefix_live_bytes{job=~".*(etcd|drystone).*"} / drystone_prefix_quota_bytes{job=~".*(etcd|drystone).*"}
          ) > 80
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the live data of {{ $labels.prefix }} takes {{ $value | humanize }} % of its quota.'
          description: 'From 90 % on, its writes may be refused. Other prefixes are not affected.'
          runbook_url: docs/operate/runbook.md#drystoneprefixnearquota
      - alert: drystoneTenantInactive
        expr: |
          max by (job, tenant, state) (
            drystone_tenant_inactive{job=~".*(etcd|drystone).*", state!~"moved|removed|partly deleted"}
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the tenant {{ $labels.tenant }} has been {{ $labels.state }} for 10 minutes.'
          description: 'Its clients cannot write to this cluster. A restore, an import or a move may have been interrupted.'
          runbook_url: docs/operate/runbook.md#drystonetenantinactive
      - alert: drystoneQuorumNeedsArbiter
        expr: |
          max by (job) (avg_over_time(drystone_quorum_needs_arbiter{job=~".*(etcd|drystone).*"}[5m])) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: writes wait for an arbiter.'
          description: 'Too few other members are up to date. Writes are slow, and one more failure may stop the cluster.'
          runbook_url: docs/operate/runbook.md#drystonequorumneedsarbiter
      - alert: drystoneApplyLag
        expr: |
          drystone_apply_lag_entries{job=~".*(etcd|drystone).*"} > 4000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} has {{ $value | humanize }} committed entries to apply.'
          description: 'From 5,000 on, proposals are refused. Look at the store and at the CPUs.'
          runbook_url: docs/operate/runbook.md#drystoneapplylag
      - alert: drystoneRequestsRefused
        expr: |
          sum by (job, instance, reason) (rate(drystone_refused_total{job=~".*(etcd|drystone).*"}[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} refuses {{ $value | humanize }} requests a second ({{ $labels.reason }}).'
          description: 'quota: delete keys and compact, or raise the quota. queues: clients send more than the cluster can process.'
          runbook_url: docs/operate/runbook.md#drystonerequestsrefused
      - alert: drystoneStoreStopped
        expr: |
          drystone_store_writes_stopped{job=~".*(etcd|drystone).*"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the store of {{ $labels.instance }} accepts no writes.'
          description: 'Its disk is full, broken or far too slow.'
          runbook_url: docs/operate/runbook.md#drystonestorestopped
      - alert: drystoneAuditFailing
        expr: |
          drystone_audit_failing{job=~".*(etcd|drystone).*"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} cannot write its audit trail.'
          description: 'The disk of --audit-log-path is full, broken or far too slow. Changes go on, and will be a gap in this trail.'
          runbook_url: docs/operate/runbook.md#drystoneauditfailing
      - alert: drystoneAuditGap
        expr: |
          time() - (drystone_audit_gap_seconds{job=~".*(etcd|drystone).*"} > 0) < 86400
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the audit trail of {{ $labels.instance }} has got a gap within the last day.'
          description: 'A line with the operation gap names the entries. Take them from the trail of another member, or from the backup.'
          runbook_url: docs/operate/runbook.md#drystoneauditgap
      - alert: drystoneBackupLag
        expr: |
          drystone_backup_lag_seconds{job=~".*(etcd|drystone).*"} > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the continuous backup cannot restore the last {{ $value | humanizeDuration }}.'
          description: 'The log of {{ $labels.instance }} says why. Look at the directory or bucket of --backup-url.'
          runbook_url: docs/operate/runbook.md#drystonebackuplag
      - alert: drystoneBackupFails
        expr: |
          increase(drystone_backup_failures_total{job=~".*(etcd|drystone).*"}[70m]) > 0
        for: 90m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} fails again and again to write, verify or expire the continuous backup.'
          description: 'Its log says why. Look at the permissions and the free space at --backup-url.'
          runbook_url: docs/operate/runbook.md#drystonebackupfails
      - alert: drystoneBackupGap
        expr: |
          time() - (max_over_time(drystone_backup_gap_seconds{job=~".*(etcd|drystone).*"}[1d]) > 0) < 86400
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} found a gap in the continuous backup within the last day.'
          description: 'Some revisions can never be restored. drystone utl backup verify --all lists them.'
          runbook_url: docs/operate/runbook.md#drystonebackupgap
      - alert: drystoneBackupImageOverdue
        expr: |
          drystone_backup_base_overdue_seconds{job=~".*(etcd|drystone).*"} > 6 * 3600
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the next base image of the continuous backup has been due for {{ $value | humanizeDuration }}.'
          description: 'Restores take ever longer. The log of {{ $labels.instance }} says why.'
          runbook_url: docs/operate/runbook.md#drystonebackupimageoverdue
      - alert: drystoneRestartsAgainAndAgain
        expr: |
          changes(process_start_time_seconds{job=~".*(etcd|drystone).*"}[15m]) > 3
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} was started {{ $value }} times within 15 minutes.'
          description: 'A member exits when its log or store fails; its last log lines say why. Look at the disk first.'
          runbook_url: docs/operate/runbook.md#drystonerestartsagainandagain
      - alert: drystoneCertificateExpiring
        expr: |
          drystone_certificate_expiry_seconds{job=~".*(etcd|drystone).*"} < time() + 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the {{ $labels.use }} of {{ $labels.instance }} is valid only until {{ $value | humanizeTimestamp }}.'
          description: 'New connections fail once it has expired. Renew it; the member needs no restart.'
          runbook_url: docs/operate/runbook.md#drystonecertificateexpiring
