# Tests of alerts.yaml: promtool test rules alerts_test.yaml
#
# One cluster where everything is wrong, and every alert fires; one that is well, where none does,
# although some calls fail, a leader was elected and a watcher went away.
rule_files:
  - alerts.yaml
evaluation_interval: 1m
tests:
  - name: a sick cluster
    interval: 1m
    input_series:
      - series: 'up{job="etcd",instance="a"}'
        values: '1x120'
      - series: 'up{job="etcd",instance="b"}'
        values: '0x120'
      - series: 'up{job="etcd",instance="c"}'
        values: '0x120'
      - series: 'etcd_network_peer_sent_failures_total{job="etcd",instance="a",To="b"}'
        values: '0+60x120'
      - series: 'etcd_server_has_leader{job="etcd",instance="a"}'
        values: '0x120'
      - series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="a"}'
        values: '0+1x120'
      - series: 'grpc_server_handled_total{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="OK"}'
        values: '0+6000x120'
      - series: 'grpc_server_handled_total{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="Unavailable"}'
        values: '0+600x120'
      - series: 'grpc_server_handled_total{job="etcd",instance="a",grpc_type="bidi_stream",grpc_service="etcdserverpb.Watch",grpc_method="Watch",grpc_code="Canceled"}'
        values: '0+60x120'
      - series: 'grpc_server_handling_seconds_bucket{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",le="0.1"}'
        values: '0x120'
      - series: 'grpc_server_handling_seconds_bucket{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",le="0.25"}'
        values: '0+60x120'
      - series: 'grpc_server_handling_seconds_bucket{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",instance="a",To="b",le="0.1024"}'
        values: '0x120'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",instance="a",To="b",le="0.2048"}'
        values: '0+60x120'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",instance="a",To="b",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="a",le="0.256"}'
        values: '0x120'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="a",le="2.048"}'
        values: '0+60x120'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="a",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",instance="a",le="0.128"}'
        values: '0x120'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",instance="a",le="0.512"}'
        values: '0+60x120'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",instance="a",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_server_proposals_failed_total{job="etcd",instance="a"}'
        values: '0+600x120'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",instance="a"}'
        values: '2000000000x120'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",instance="a"}'
        values: '1950000000+10000000x120'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",instance="a"}'
        values: '1950000000+10000000x120'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",instance="b"}'
        values: '8000000000x120'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",instance="b"}'
        values: '200000000x120'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",instance="b"}'
        values: '500000000x120'
      # The member restarts after the gap.
      - series: 'drystone_backup_gap_seconds{job="etcd",instance="a"}'
        values: '1x5 0x114'
      - series: 'drystone_tenant_inactive{job="etcd",instance="a",tenant="shop",state="importing"}'
        values: '1x120'
      - series: 'drystone_prefix_live_bytes{job="etcd",instance="a",prefix="/tenants/shop/",tenant="shop"}'
        values: '85x120'
      - series: 'drystone_prefix_quota_bytes{job="etcd",instance="a",prefix="/tenants/shop/",tenant="shop"}'
        values: '100x120'
      - series: 'drystone_refused_total{job="etcd",instance="a",reason="queues"}'
        values: '0+600x120'
      - series: 'process_start_time_seconds{job="etcd",instance="a"}'
        values: '1000+60x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="quarantined",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="wal_corrupted",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="data_unconfirmed",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="mixed_mode",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="other_lineage",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="repaired",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="members_differ",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="needs_arbiter",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="apply_lag",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="store_stopped",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="audit_failing",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="audit_gap",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="backup_behind",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="backup_image_overdue",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="certificate_expiring",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="wal_stalled",member_id="1"}'
        values: '1x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="disk_low",member_id="1"}'
        values: '1x120'
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 100m
        exp_samples:
          - labels: '{alertname="etcdMembersDown", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdInsufficientMembers", severity="critical"}'
            value: 1
          - labels: '{alertname="etcdNoLeader", severity="critical"}'
            value: 1
          - labels: '{alertname="etcdHighNumberOfLeaderChanges", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", severity="critical"}'
            value: 1
          - labels: '{alertname="etcdGRPCRequestsSlow", severity="critical"}'
            value: 1
          - labels: '{alertname="etcdMemberCommunicationSlow", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdHighNumberOfFailedProposals", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdHighFsyncDurations", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdHighFsyncDurations", severity="critical"}'
            value: 1
          - labels: '{alertname="etcdHighCommitDurations", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdDatabaseQuotaLowSpace", severity="critical"}'
            value: 1
          - labels: '{alertname="etcdExcessiveDatabaseGrowth", severity="warning"}'
            value: 1
          - labels: '{alertname="etcdDatabaseHighFragmentationRatio", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneSetAside", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneLogDamaged", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneDataUnconfirmed", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneMixedModeWithoutEtcd", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneOtherHistory", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneAuditFailing", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneBackupGap", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneCertificateExpiring", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneAuditGap", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneRepaired", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneMembersDiffer", severity="critical"}'
            value: 1
          - labels: '{alertname="drystonePrefixNearQuota", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneTenantInactive", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneQuorumNeedsArbiter", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneApplyLag", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneRequestsRefused", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneStoreStopped", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneRestartsAgainAndAgain", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneFinding", severity="critical"}'
            value: 1
          - labels: '{alertname="drystoneFinding", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneBackupLag", severity="warning"}'
            value: 1
          - labels: '{alertname="drystoneBackupImageOverdue", severity="warning"}'
            value: 1
  - name: a healthy cluster
    interval: 1m
    input_series:
      - series: 'drystone_tenant_inactive{job="etcd",instance="a",tenant="shop",state="moved"}'
        values: '1x120'
      - series: 'drystone_tenant_inactive{job="etcd",instance="a",tenant="bank",state="removed"}'
        values: '1x120'
      - series: 'drystone_tenant_inactive{job="etcd",instance="a",tenant="blog",state="partly deleted"}'
        values: '1x120'
      - series: 'up{job="etcd",instance="a"}'
        values: '1x120'
      - series: 'up{job="etcd",instance="b"}'
        values: '1x120'
      - series: 'up{job="etcd",instance="c"}'
        values: '1x120'
      - series: 'etcd_network_peer_sent_failures_total{job="etcd",instance="a",To="b"}'
        values: '3x120'
      - series: 'etcd_server_has_leader{job="etcd",instance="a"}'
        values: '1x120'
      - series: 'etcd_server_leader_changes_seen_total{job="etcd",instance="a"}'
        values: '1x120'
      - series: 'grpc_server_handled_total{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="OK"}'
        values: '0+6000x120'
      - series: 'grpc_server_handled_total{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="Unavailable"}'
        values: '0+6x120'
      - series: 'grpc_server_handled_total{job="etcd",instance="a",grpc_type="bidi_stream",grpc_service="etcdserverpb.Watch",grpc_method="Watch",grpc_code="Canceled"}'
        values: '0+60x120'
      - series: 'grpc_server_handling_seconds_bucket{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",le="0.1"}'
        values: '0+60x120'
      - series: 'grpc_server_handling_seconds_bucket{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",le="0.25"}'
        values: '0+60x120'
      - series: 'grpc_server_handling_seconds_bucket{job="etcd",instance="a",grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",instance="a",To="b",le="0.1024"}'
        values: '0+60x120'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",instance="a",To="b",le="0.2048"}'
        values: '0+60x120'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",instance="a",To="b",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="a",le="0.256"}'
        values: '0+60x120'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="a",le="2.048"}'
        values: '0+60x120'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",instance="a",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",instance="a",le="0.128"}'
        values: '0+60x120'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",instance="a",le="0.512"}'
        values: '0+60x120'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",instance="a",le="+Inf"}'
        values: '0+60x120'
      - series: 'etcd_server_proposals_failed_total{job="etcd",instance="a"}'
        values: '0+6x120'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",instance="a"}'
        values: '2000000000x120'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",instance="a"}'
        values: '800000000x120'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",instance="a"}'
        values: '1000000000+4000000x120'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",instance="b"}'
        values: '8000000000x120'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",instance="b"}'
        values: '50000000x120'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",instance="b"}'
        values: '500000000x120'
      - series: 'drystone_backup_gap_seconds{job="etcd",instance="a"}'
        values: '0x120'
      - series: 'drystone_refused_total{job="etcd",instance="a",reason="queues"}'
        values: '5x120'
      - series: 'process_start_time_seconds{job="etcd",instance="a"}'
        values: '1000x95 7000x3 7200x20'
      - series: 'drystone_finding{job="etcd",instance="a",finding="quarantined",member_id="1"}'
        values: '0x120'
      - series: 'drystone_finding{job="etcd",instance="a",finding="frequent_elections",member_id="1"}'
        values: '1x120'
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS)
        eval_time: 100m
        exp_samples: []
