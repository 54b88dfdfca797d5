# Alerts for a Drystone cluster. The etcd group uses etcd's standard alert names and thresholds.
#
# The job name must contain "etcd" or "drystone". etcdGRPCRequestsSlow requires --metrics=extensive.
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
          summary: '{{ $labels.job }}: {{ $value }} member(s) are down or unreachable.'
          description: 'Check the members that are not responding, and the network between members.'
          runbook_url: docs/operate/runbook.md#etcdmembersdown
      - alert: etcdInsufficientMembers
        expr: |
          sum by (job) (up{job=~".*(etcd|drystone).*"} == bool 1) < floor(count by (job) (up{job=~".*(etcd|drystone).*"}) / 2) + 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: only {{ $value }} member(s) are up, fewer than a majority.'
          description: 'The cluster cannot accept writes until a majority of members is up. Start the stopped members first.'
          runbook_url: docs/operate/runbook.md#etcdinsufficientmembers
      - alert: etcdNoLeader
        expr: |
          etcd_server_has_leader{job=~".*(etcd|drystone).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} has no leader.'
          description: 'Either this member cannot reach a majority of members, or a majority is not running.'
          runbook_url: docs/operate/runbook.md#etcdnoleader
      - alert: etcdHighNumberOfLeaderChanges
        expr: |
          max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*(etcd|drystone).*"}[15m])) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} leader changes in 15 minutes.'
          description: 'Frequent elections are caused by slow disks, a slow network or overloaded CPUs. Check fsync latency and peer round-trip times.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberofleaderchanges
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*",grpc_code=~"Unknown|DeadlineExceeded|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss"}[5m]))
            / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*"}[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }}% of {{ $labels.grpc_method }} requests are failing on {{ $labels.instance }}.'
          description: 'Check the grpc_code label of grpc_server_handled_total for the cause.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*",grpc_code=~"Unknown|DeadlineExceeded|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss"}[5m]))
            / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|drystone).*"}[5m])) > 5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }}% of {{ $labels.grpc_method }} requests are failing on {{ $labels.instance }}.'
          description: 'Check the grpc_code label of grpc_server_handled_total for the cause.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdGRPCRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, grpc_service, grpc_method, le) (rate(grpc_server_handling_seconds_bucket{job=~".*(etcd|drystone).*",grpc_type="unary",grpc_method!="Defragment"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: 99th percentile {{ $labels.grpc_method }} latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'Check fsync latency, apply lag and large range requests. This alert requires --metrics=extensive.'
          runbook_url: docs/operate/runbook.md#etcdgrpcrequestsslow
      - alert: etcdMemberCommunicationSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: 99th percentile round-trip time from {{ $labels.instance }} to {{ $labels.To }} is {{ $value | humanizeDuration }}.'
          description: 'Every write waits for a round trip to a majority of members. Check the network between members.'
          runbook_url: docs/operate/runbook.md#etcdmembercommunicationslow
      - alert: etcdHighNumberOfFailedProposals
        expr: |
          rate(etcd_server_proposals_failed_total{job=~".*(etcd|drystone).*"}[15m]) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }} proposals per second are failing on {{ $labels.instance }}.'
          description: 'Either the cluster is temporarily without a leader, or a majority of members is not responding in time.'
          runbook_url: docs/operate/runbook.md#etcdhighnumberoffailedproposals
      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: 99th percentile WAL fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'The WAL disk is too slow, or is shared with another busy workload.'
          runbook_url: docs/operate/runbook.md#etcdhighfsyncdurations
      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: 99th percentile WAL fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'The WAL disk is too slow, or is shared with another busy workload.'
          runbook_url: docs/operate/runbook.md#etcdhighfsyncdurations
      - alert: etcdHighCommitDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*(etcd|drystone).*"}[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: 99th percentile store commit latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          description: 'The store is throttling writes. Check drystone_store_compaction_backlog_bytes.'
          runbook_url: docs/operate/runbook.md#etcdhighcommitdurations
      - alert: etcdDatabaseQuotaLowSpace
        expr: |
          100 * last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|drystone).*"}[5m])
            / (last_over_time(etcd_server_quota_backend_bytes{job=~".*(etcd|drystone).*"}[5m]) > 0) > 95
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $value | humanize }}% of the storage quota is in use on {{ $labels.instance }}.'
          description: 'Compact the history, delete unneeded keys, or raise --quota-backend-bytes. At 100%, writes are rejected until space is freed.'
          runbook_url: docs/operate/runbook.md#etcddatabasequotalowspace
      - alert: etcdExcessiveDatabaseGrowth
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|drystone).*"}[4h], 4 * 3600)
            > (etcd_server_quota_backend_bytes{job=~".*(etcd|drystone).*"} > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: at the current growth rate, {{ $labels.instance }} will reach its storage quota within four hours.'
          description: 'Find out which clients are writing, and check that the history is being compacted.'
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
          summary: '{{ $labels.job }}: only {{ $value | humanizePercentage }} of the store on {{ $labels.instance }} is in use.'
          description: 'The store frees space automatically. If this alert persists, file compaction is not keeping up.'
          runbook_url: docs/operate/runbook.md#etcddatabasehighfragmentationratio
  # The members decide what is wrong, and export it as drystone_finding. Rules with their own expressions need a rate,
  # a tenant's name, or a memory of the time before a restart.
  - name: drystone
    rules:
      - alert: drystoneFinding
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding=~"wal_stalled|apply_stalled|left_behind|writes_stalled"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} reports {{ $labels.finding }} for member {{ $labels.member_id }}.'
          description: 'Run drystone ctl cluster status for the cause and the next step.'
          runbook_url: docs/operate/runbook.md#{{ $labels.finding }}
      - alert: drystoneFinding
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding=~"link_failing|wal_slow|disk_low|quota_low"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} reports {{ $labels.finding }} for member {{ $labels.member_id }}.'
          description: 'Run drystone ctl cluster status for the cause and the next step.'
          runbook_url: docs/operate/runbook.md#{{ $labels.finding }}
      - alert: drystoneSetAside
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="quarantined"} == 1
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} is quarantined and is not serving clients, because its data differs from the majority.'
          description: 'If this alert persists, check the member log to see why automatic repair is not working. Then replace the member with drystone ctl member replace.'
          runbook_url: docs/operate/runbook.md#quarantined
      - alert: drystoneLogDamaged
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="wal_corrupted"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the WAL on {{ $labels.instance }} is corrupted, so the member would fail to restart.'
          description: 'Check the member log to see why automatic repair is not working. If this is the only member, save a snapshot now.'
          runbook_url: docs/operate/runbook.md#wal_corrupted
      - alert: drystoneDataUnconfirmed
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="data_unconfirmed"} == 1
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the data on {{ $labels.instance }} has not been confirmed to match a majority of members for 15 minutes.'
          description: 'Start any members that are down. If all members are running, compare their data with drystone ctl endpoint hashkv.'
          runbook_url: docs/operate/runbook.md#data_unconfirmed
      - alert: drystoneMixedModeWithoutEtcd
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="mixed_mode"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} is still in mixed mode, although no member runs etcd.'
          description: 'Automatic repair, fast failover, tenants and leader priorities are disabled in mixed mode. Run drystone ctl migrate finish.'
          runbook_url: docs/operate/runbook.md#mixed_mode
      - alert: drystoneOtherHistory
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="other_lineage"} == 1
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} is rejecting members that have a different cluster lineage.'
          description: 'Only some members were restored or bootstrapped again. Decide which members have the data to keep. Stop the other members, then replace or restore them.'
          runbook_url: docs/operate/runbook.md#other_lineage
      - alert: drystoneRepaired
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="repaired"} == 1
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} repaired corrupted data within the last day.'
          description: 'Check the disk and memory of this machine. The member log lists the corrupted files, which you can delete.'
          runbook_url: docs/operate/runbook.md#repaired
      - alert: drystoneMembersDiffer
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="members_differ"} == 1
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the cluster is in mixed mode, and the data on {{ $labels.instance }} differs from the data on another member.'
          description: 'Do not replace any more members. Run drystone ctl migrate status.'
          runbook_url: docs/operate/runbook.md#members_differ
      - alert: drystonePrefixNearQuota
        expr: |
          max by (job, prefix, tenant) (
            100 * drystone_prefix_live_bytes{job=~".*(etcd|drystone).*"} / drystone_prefix_quota_bytes{job=~".*(etcd|drystone).*"}
          ) > 80
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: live data under {{ $labels.prefix }} uses {{ $value | humanize }}% of the prefix quota.'
          description: 'At 90% or more, writes to this prefix may be rejected. Other prefixes are not affected.'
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
          summary: '{{ $labels.job }}: tenant {{ $labels.tenant }} has been {{ $labels.state }} for 10 minutes.'
          description: 'Clients of this tenant cannot write to this cluster. A restore, an import or a move may have been interrupted.'
          runbook_url: docs/operate/runbook.md#drystonetenantinactive
      - alert: drystoneQuorumNeedsArbiter
        expr: |
          max by (job) (avg_over_time(drystone_finding{job=~".*(etcd|drystone).*",finding="needs_arbiter"}[5m])) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: writes depend on an arbiter to reach quorum.'
          description: 'Too few other members are up to date. Writes are slow, and one more failure may stop the cluster.'
          runbook_url: docs/operate/runbook.md#needs_arbiter
      - alert: drystoneApplyLag
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="apply_lag"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} has more than 4,000 committed entries waiting to be applied.'
          description: 'At 5,000 entries, new proposals are rejected. Check store latency and CPU usage.'
          runbook_url: docs/operate/runbook.md#apply_lag
      - alert: drystoneRequestsRefused
        expr: |
          sum by (job, instance, reason) (rate(drystone_refused_total{job=~".*(etcd|drystone).*"}[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} is rejecting {{ $value | humanize }} requests per second (reason: {{ $labels.reason }}).'
          description: 'If the reason is quota, delete keys and compact, or raise the quota. If the reason is queues, clients are sending more requests than the cluster can process.'
          runbook_url: docs/operate/runbook.md#drystonerequestsrefused
      - alert: drystoneStoreStopped
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="store_stopped"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: the store on {{ $labels.instance }} is not accepting writes.'
          description: 'The data disk is full, failing or far too slow.'
          runbook_url: docs/operate/runbook.md#store_stopped
      - alert: drystoneAuditFailing
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="audit_failing"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} cannot write its audit log.'
          description: 'The disk that holds --audit-log-path is full, failing or far too slow. The cluster still accepts changes, so this audit log will have a gap.'
          runbook_url: docs/operate/runbook.md#audit_failing
      - alert: drystoneAuditGap
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="audit_gap"} == 1
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: changes were omitted from the audit log on {{ $labels.instance }} within the last day.'
          description: 'The audit log line with the operation "gap" lists the missing entries. Recover them from the audit log of another member, or from the backup.'
          runbook_url: docs/operate/runbook.md#audit_gap
      - alert: drystoneBackupLag
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="backup_behind"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the continuous backup is more than five minutes behind.'
          description: 'Newer changes cannot be restored. Run drystone ctl cluster status for the error.'
          runbook_url: docs/operate/runbook.md#backup_behind
      - alert: drystoneBackupFails
        expr: |
          increase(drystone_backup_failures_total{job=~".*(etcd|drystone).*"}[70m]) > 0
        for: 90m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} is repeatedly failing to write, verify or expire continuous backup data.'
          description: 'Check the member log for the cause, and check the permissions and free space at --backup-url.'
          runbook_url: docs/operate/runbook.md#backup_failing
      - alert: drystoneBackupGap
        expr: |
          time() - (max_over_time(drystone_backup_gap_seconds{job=~".*(etcd|drystone).*"}[1d]) > 0) < 86400
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} found a gap in the continuous backup within the last day.'
          description: 'Some revisions can never be restored. Run drystone utl backup verify to list them.'
          runbook_url: docs/operate/runbook.md#backup_gap
      - alert: drystoneBackupImageOverdue
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="backup_image_overdue"} == 1
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: the next base image of the continuous backup is more than six hours overdue.'
          description: 'Restores get slower until a new base image is written. Check the log of {{ $labels.instance }} for the cause.'
          runbook_url: docs/operate/runbook.md#backup_image_overdue
      - alert: drystoneRestartsAgainAndAgain
        expr: |
          changes(process_start_time_seconds{job=~".*(etcd|drystone).*"}[15m]) > 3
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.job }}: {{ $labels.instance }} restarted {{ $value }} times in 15 minutes.'
          description: 'A member exits when its WAL or store fails. The last lines of the member log show the cause. Check the disk first.'
          runbook_url: docs/operate/runbook.md#drystonerestartsagainandagain
      - alert: drystoneCertificateExpiring
        expr: |
          drystone_finding{job=~".*(etcd|drystone).*",finding="certificate_expiring"} == 1
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }}: a certificate on {{ $labels.instance }} expires within 14 days.'
          description: 'New connections will fail once the certificate expires. Run drystone ctl cluster status to see which one, and renew it. The member does not need a restart.'
          runbook_url: docs/operate/runbook.md#certificate_expiring
