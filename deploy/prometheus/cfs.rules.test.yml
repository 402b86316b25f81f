# Run it with: promtool test rules cfs.rules.test.yml
#
# Each case is a cluster of its own. One that is named after an alert must fire it after 70 minutes.
# The list of firing alerts is exact, so the clusters "fine-…" must fire nothing.
rule_files:
  - cfs.rules.yml
evaluation_interval: 1m
tests:
  - name: cfs-cluster
    interval: 1m
    input_series:
      - { series: 'cfs_server_available{cluster="CfsUnavailable",instance="a"}', values: 0x70 }
      - { series: 'cfs_server_available{cluster="CfsUnavailable",instance="b"}', values: 0x70 }
      - { series: 'cfs_serving{cluster="fine-CfsUnavailable",instance="a"}', values: 0x70 }
      - { series: 'cfs_serving{cluster="fine-CfsUnavailable",instance="b"}', values: 1x70 }
      - { series: 'cfs_server_available{cluster="fine-CfsUnavailable",instance="a"}', values: 0x70 }
      - { series: 'cfs_server_available{cluster="fine-CfsUnavailable",instance="b"}', values: 1x69 0 }
      - { series: 'cfs_serving{cluster="CfsUnavailable-no-leader"}', values: 0x70 }
      - { series: 'up{cluster="CfsUnavailable-all-off",job="cfs-servers"}', values: 0x70 }
      - { series: 'up{cluster="CfsTargetDown",job="cfs-frontends"}', values: 0x70 }
      - { series: 'up{cluster="fine-CfsTargetDown",job="cfs-frontends"}', values: 1x69 0 }
      - { series: 'up{cluster="fine-CfsTargetDown",job="other"}', values: 0x70 }
      - { series: 'up{cluster="CfsServerDown",job="cfs-servers",instance="a"}', values: 1x70 }
      - { series: 'up{cluster="CfsServerDown",job="cfs-servers",instance="b"}', values: 0x70 }
      - { series: 'cfs_node_up{cluster="CfsServerDown",node="2",address="n2:9400"}', values: 0x70 }
      - { series: 'cfs_node_drained{cluster="CfsServerDown",node="2"}', values: 0x70 }
      - { series: 'cfs_node_up{cluster="fine-CfsServerDown",node="1"}', values: 1x69 0 }
      - { series: 'cfs_node_up{cluster="fine-CfsServerDown",node="2"}', values: 0x70 }
      - { series: 'cfs_node_drained{cluster="fine-CfsServerDown",node="2"}', values: 1x70 }
      - { series: 'cfs_node_up{cluster="fine-CfsServerDown",node="3"}', values: 0x70 }
      - { series: 'cfs_node_maintenance{cluster="fine-CfsServerDown",node="3"}', values: 1x70 }
      - { series: 'cfs_spare_nodes_count{cluster="CfsNoSpareServer"}', values: 0x70 }
      - { series: 'cfs_node_up{cluster="CfsNoSpareServer",node="1"}', values: 1x70 }
      - { series: 'cfs_node_up{cluster="CfsNoSpareServer",node="2"}', values: 1x70 }
      - { series: 'cfs_node_up{cluster="CfsNoSpareServer",node="3"}', values: 1x70 }
      - { series: 'cfs_spare_nodes_count{cluster="fine-CfsNoSpareServer"}', values: 0x70 }
      - { series: 'cfs_node_up{cluster="fine-CfsNoSpareServer",node="1"}', values: 1x70 }
      - { series: 'cfs_spare_nodes_count{cluster="fine-with-a-spare"}', values: 1x70 }
      - { series: 'cfs_node_up{cluster="fine-with-a-spare",node="1"}', values: 1x70 }
      - { series: 'cfs_node_up{cluster="fine-with-a-spare",node="2"}', values: 1x70 }
      - { series: 'cfs_node_up{cluster="fine-with-a-spare",node="3"}', values: 1x70 }
      - { series: 'cfs_worker_stopped{cluster="CfsWorkerStopped",worker="packer"}', values: 1x70 }
      - { series: 'cfs_worker_stopped{cluster="fine-CfsWorkerStopped"}', values: 0x70 }
      - { series: 'cfs_worker_stuck{cluster="CfsWorkerStuck",worker="packer"}', values: 1x70 }
      - { series: 'cfs_worker_stuck{cluster="fine-CfsWorkerStuck"}', values: 0x70 }
      - { series: 'cfs_health_level{cluster="CfsHealthCritical"}', values: 2x70 }
      - { series: 'cfs_health_level{cluster="fine-CfsHealthCritical"}', values: 0x69 2 }
      - { series: 'cfs_health_level{cluster="CfsHealthWarning"}', values: 1x70 }
      - { series: 'cfs_health_level{cluster="fine-CfsHealthWarning"}', values: 0x20 1x50 }
    promql_expr_test:
      - expr: group by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CfsUnavailable",cluster="CfsUnavailable"}', value: 1 }
          - { labels: '{alertname="CfsUnavailable",cluster="CfsUnavailable-no-leader"}', value: 1 }
          - { labels: '{alertname="CfsUnavailable",cluster="CfsUnavailable-all-off"}', value: 1 }
          - { labels: '{alertname="CfsTargetDown",cluster="CfsUnavailable-all-off"}', value: 1 }
          - { labels: '{alertname="CfsTargetDown",cluster="CfsTargetDown"}', value: 1 }
          - { labels: '{alertname="CfsServerDown",cluster="CfsServerDown"}', value: 1 }
          - { labels: '{alertname="CfsNoSpareServer",cluster="CfsNoSpareServer"}', value: 1 }
          - { labels: '{alertname="CfsWorkerStopped",cluster="CfsWorkerStopped"}', value: 1 }
          - { labels: '{alertname="CfsWorkerStuck",cluster="CfsWorkerStuck"}', value: 1 }
          - { labels: '{alertname="CfsHealthCritical",cluster="CfsHealthCritical"}', value: 1 }
          - { labels: '{alertname="CfsHealthWarning",cluster="CfsHealthWarning"}', value: 1 }
    alert_rule_test:
      - alertname: CfsServerDown
        eval_time: 70m
        exp_alerts:
          - exp_labels: { cluster: CfsServerDown, node: "2", address: "n2:9400", severity: warning }
            exp_annotations:
              summary: Server 2 (n2:9400) is down.
              runbook_url: file:///usr/share/doc/cfs/operating/servers.md#a-server-is-down

  - name: cfs-data
    interval: 1m
    input_series:
      - { series: 'cfs_dark_shards{cluster="CfsShardsDark"}', values: 43x70 }
      - { series: 'cfs_dark_shards{cluster="fine-CfsShardsDark"}', values: 0x69 43 }
      - { series: 'cfs_unreadable_bytes{cluster="CfsDataUnreadable"}', values: 4096x70 }
      - { series: 'cfs_unreadable_bytes{cluster="fine-CfsDataUnreadable"}', values: 0x69 4096 }
      - { series: 'cfs_degraded_bytes{cluster="CfsRebuildStuck"}', values: 9000x70 }
      - { series: 'cfs_degraded_bytes{cluster="fine-CfsRebuildStuck"}', values: 9000-100x70 }
      - { series: 'cfs_degraded_bytes{cluster="fine-and-whole"}', values: 0x70 }
      - { series: 'cfs_repair_problems_fragments{cluster="CfsRepairFailed"}', values: 3x70 }
      - { series: 'cfs_repair_problems_fragments{cluster="fine-CfsRepairFailed"}', values: 0x69 3 }
      - { series: 'cfs_scrub_age_seconds{cluster="CfsScrubOverdue"}', values: 2000000x70 }
      - { series: 'cfs_scrub_period_seconds{cluster="CfsScrubOverdue"}', values: 1209600x70 }
      - { series: 'cfs_scrub_age_seconds{cluster="fine-CfsScrubOverdue"}', values: 1500000x70 }
      - { series: 'cfs_scrub_period_seconds{cluster="fine-CfsScrubOverdue"}', values: 1209600x70 }
      - { series: 'cfs_scrub_age_seconds{cluster="fine-off-CfsScrubOverdue"}', values: 2000000x70 }
      - { series: 'cfs_scrub_period_seconds{cluster="fine-off-CfsScrubOverdue"}', values: 0x70 }
      - { series: 'cfs_scrub_differing_replicas{cluster="CfsReplicaDiffers"}', values: 1x70 }
      - { series: 'cfs_scrub_differing_replicas{cluster="fine-CfsReplicaDiffers"}', values: 0x70 }
      - { series: 'cfs_state_contradictions{cluster="CfsStateDamaged"}', values: 1x70 }
      - { series: 'cfs_state_contradictions{cluster="fine-CfsStateDamaged"}', values: 0x70 }
      - { series: 'cfs_capacity_bytes{cluster="CfsSpaceFull"}', values: 100x70 }
      - { series: 'cfs_available_bytes{cluster="CfsSpaceFull"}', values: 0x70 }
      - { series: 'cfs_available_bytes{cluster="fine-CfsSpaceFull"}', values: 5x69 0 }
      - { series: 'cfs_available_bytes{cluster="CfsSpaceLow"}', values: 9x70 }
      - { series: 'cfs_capacity_bytes{cluster="CfsSpaceLow"}', values: 100x70 }
      - { series: 'cfs_available_bytes{cluster="fine-CfsSpaceLow"}', values: 11x70 }
      - { series: 'cfs_capacity_bytes{cluster="fine-CfsSpaceLow"}', values: 100x70 }
      - { series: 'cfs_available_bytes{cluster="CfsSpaceRunningOut"}', values: 280-1x70 }
      - { series: 'cfs_capacity_bytes{cluster="CfsSpaceRunningOut"}', values: 1000x70 }
      - { series: 'cfs_available_bytes{cluster="fine-CfsSpaceRunningOut"}', values: 280-1x70 }
      - { series: 'cfs_capacity_bytes{cluster="fine-CfsSpaceRunningOut"}', values: 1000x70 }
      - { series: 'cfs_tier_up{cluster="fine-CfsSpaceRunningOut"}', values: 1x70 }
      - { series: 'cfs_available_bytes{cluster="fine-with-much-space"}', values: 900-1x70 }
      - { series: 'cfs_capacity_bytes{cluster="fine-with-much-space"}', values: 1000x70 }
      - { series: 'cfs_available_bytes{cluster="fine-without-growth"}', values: 200x70 }
      - { series: 'cfs_capacity_bytes{cluster="fine-without-growth"}', values: 1000x70 }
      - { series: 'cfs_snapshot_schedules_failing{cluster="CfsScheduleFails"}', values: 1x70 }
      - { series: 'cfs_snapshot_schedules_failing{cluster="fine-CfsScheduleFails"}', values: 0x69 1 }
      - { series: 'cfs_tenant_quota_used_ratio{cluster="CfsTenantNearlyFull",name="a"}', values: 0.95x70 }
      - { series: 'cfs_tenant_quota_used_ratio{cluster="fine-CfsTenantNearlyFull",name="a"}', values: 0.85x69 1 }
      - { series: 'cfs_site_lag_seconds{cluster="CfsSiteStopped",path="/a"}', values: 1000x70 }
      - { series: 'cfs_site_stopped{cluster="CfsSiteStopped",path="/a"}', values: 1x70 }
      - { series: 'cfs_site_stopped{cluster="fine-CfsSiteStopped",path="/a"}', values: 0x69 1 }
      - { series: 'cfs_site_lag_seconds{cluster="CfsSiteLag",path="/a"}', values: 1000x70 }
      - { series: 'cfs_site_lag_seconds{cluster="fine-CfsSiteLag",path="/a"}', values: 600x70 }
      - { series: 'cfs_site_conflicts{cluster="CfsSiteConflicts",path="/a"}', values: 1x70 }
      - { series: 'cfs_site_conflicts{cluster="fine-CfsSiteConflicts",path="/a"}', values: 0x70 }
      - { series: 'cfs_site_clock_skew_seconds{cluster="CfsSiteClockSkew",path="/a"}', values: 5x70 }
      - { series: 'cfs_site_clock_skew_seconds{cluster="fine-CfsSiteClockSkew",path="/a"}', values: 1x70 }
      - { series: 'cfs_time_jump_seconds{cluster="CfsTimeJumped"}', values: 90000x70 }
      - { series: 'cfs_time_jump_seconds{cluster="fine-CfsTimeJumped"}', values: 1200x70 }
      - { series: 'cfs_time_wrong_clocks{cluster="CfsClockWrong"}', values: 1x70 }
      - { series: 'cfs_time_wrong_clocks{cluster="fine-CfsClockWrong"}', values: 0x70 }
      - { series: 'cfs_rate_latency_missed{cluster="CfsLatencyMissed"}', values: 1x70 }
      - { series: 'cfs_rate_latency_missed{cluster="fine-CfsLatencyMissed"}', values: 0x69 1 }
      - { series: 'cfs_retention_overdue_seconds{cluster="CfsLockOverdue"}', values: 4000x70 }
      - { series: 'cfs_retention_overdue_seconds{cluster="fine-CfsLockOverdue"}', values: 600x70 }
      - { series: 'cfs_cache_directory_used_bytes{cluster="CfsCacheTooLarge",path="/kv"}', values: 11x70 }
      - { series: 'cfs_cache_directory_size_bytes{cluster="CfsCacheTooLarge",path="/kv"}', values: 10x70 }
      - { series: 'cfs_cache_directory_used_bytes{cluster="fine-CfsCacheTooLarge",path="/kv"}', values: 11x70 }
      - { series: 'cfs_cache_directory_size_bytes{cluster="fine-CfsCacheTooLarge",path="/kv"}', values: 0x70 }
      - { series: 'cfs_quotas{cluster="CfsQuotaFull",state="full"}', values: 1x70 }
      - { series: 'cfs_quotas{cluster="fine-CfsQuotaFull",state="soft"}', values: 1x70 }
      - { series: 'cfs_webhook_waiting_seconds{cluster="CfsWebhookFails"}', values: 0+60x70 }
      - { series: 'cfs_webhook_waiting_seconds{cluster="fine-CfsWebhookFails"}', values: 5x70 }
      - { series: 'cfs_index_problem{cluster="CfsIndexFails"}', values: 1x70 }
      - { series: 'cfs_index_problem{cluster="fine-CfsIndexFails"}', values: 0x69 1 }
    promql_expr_test:
      - expr: group by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CfsShardsDark",cluster="CfsShardsDark"}', value: 1 }
          - { labels: '{alertname="CfsDataUnreadable",cluster="CfsDataUnreadable"}', value: 1 }
          - { labels: '{alertname="CfsRebuildStuck",cluster="CfsRebuildStuck"}', value: 1 }
          - { labels: '{alertname="CfsRepairFailed",cluster="CfsRepairFailed"}', value: 1 }
          - { labels: '{alertname="CfsScrubOverdue",cluster="CfsScrubOverdue"}', value: 1 }
          - { labels: '{alertname="CfsReplicaDiffers",cluster="CfsReplicaDiffers"}', value: 1 }
          - { labels: '{alertname="CfsStateDamaged",cluster="CfsStateDamaged"}', value: 1 }
          - { labels: '{alertname="CfsSpaceFull",cluster="CfsSpaceFull"}', value: 1 }
          - { labels: '{alertname="CfsSpaceLow",cluster="CfsSpaceLow"}', value: 1 }
          - { labels: '{alertname="CfsSpaceRunningOut",cluster="CfsSpaceRunningOut"}', value: 1 }
          - { labels: '{alertname="CfsTenantNearlyFull",cluster="CfsTenantNearlyFull"}', value: 1 }
          - { labels: '{alertname="CfsSiteStopped",cluster="CfsSiteStopped"}', value: 1 }
          - { labels: '{alertname="CfsSiteLag",cluster="CfsSiteLag"}', value: 1 }
          - { labels: '{alertname="CfsSiteConflicts",cluster="CfsSiteConflicts"}', value: 1 }
          - { labels: '{alertname="CfsSiteClockSkew",cluster="CfsSiteClockSkew"}', value: 1 }
          - { labels: '{alertname="CfsTimeJumped",cluster="CfsTimeJumped"}', value: 1 }
          - { labels: '{alertname="CfsClockWrong",cluster="CfsClockWrong"}', value: 1 }
          - { labels: '{alertname="CfsLatencyMissed",cluster="CfsLatencyMissed"}', value: 1 }
          - { labels: '{alertname="CfsScheduleFails",cluster="CfsScheduleFails"}', value: 1 }
          - { labels: '{alertname="CfsLockOverdue",cluster="CfsLockOverdue"}', value: 1 }
          - { labels: '{alertname="CfsCacheTooLarge",cluster="CfsCacheTooLarge"}', value: 1 }
          - { labels: '{alertname="CfsQuotaFull",cluster="CfsQuotaFull"}', value: 1 }
          - { labels: '{alertname="CfsWebhookFails",cluster="CfsWebhookFails"}', value: 1 }
          - { labels: '{alertname="CfsIndexFails",cluster="CfsIndexFails"}', value: 1 }

  - name: cfs-drives
    interval: 1m
    input_series:
      - { series: 'cfs_drive_state{cluster="CfsDriveFailed",state="failed"}', values: 1x70 }
      - { series: 'cfs_drive_state{cluster="fine-CfsDriveFailed",state="draining"}', values: 1x70 }
      - { series: 'cfs_drive_state{cluster="fine-CfsDriveFailed",state="away"}', values: 1x70 }
      - { series: 'cfs_drive_suspect{cluster="CfsDriveSuspect"}', values: 1x70 }
      - { series: 'cfs_drive_suspect{cluster="fine-CfsDriveSuspect"}', values: 0x69 1 }
      - { series: 'cfs_drive_errors_total{cluster="CfsDriveCorrupts",kind="checksum"}', values: 0x50 1x20 }
      - { series: 'cfs_drive_errors_total{cluster="fine-CfsDriveCorrupts",kind="checksum"}', values: 0 5x69 }
      - { series: 'cfs_disk_failing{cluster="CfsDiskFailing"}', values: 1x70 }
      - { series: 'cfs_disk_failing{cluster="fine-CfsDiskFailing"}', values: 0x70 }
      - { series: 'cfs_disk_hot{cluster="CfsDisksHot"}', values: 1x70 }
      - { series: 'cfs_disk_hot{cluster="fine-CfsDisksHot"}', values: 0x69 1 }
      - { series: 'cfs_disk_present{cluster="CfsDisksHot"}', values: 1x70 }
      - { series: 'cfs_disk_present{cluster="fine-CfsDisksHot"}', values: 1x70 }
      - { series: 'cfs_disk_wear_ratio{cluster="CfsDiskWorn"}', values: 0.9x70 }
      - { series: 'cfs_disk_wear_ratio{cluster="fine-CfsDiskWorn"}', values: 0.89x70 }
      - { series: 'cfs_disk_read_timestamp_seconds{cluster="CfsDisksUnread"}', values: -3600x70 }
      - { series: 'cfs_disk_read_timestamp_seconds{cluster="fine-CfsDisksUnread"}', values: 0+60x70 }
      - { series: 'cfs_disk_present{cluster="CfsDisksUnread"}', values: 1x70 }
      - { series: 'cfs_disk_present{cluster="fine-CfsDisksUnread"}', values: 1x70 }
      - { series: 'cfs_drives_silent_seconds{cluster="CfsDrivesHang"}', values: 0x69 31 }
      - { series: 'cfs_drives_silent_seconds{cluster="fine-CfsDrivesHang"}', values: 0x69 5 }
      - { series: 'cfs_journal_sync_seconds_bucket{cluster="CfsJournalSlow",le="0.25"}', values: 0+90x70 }
      - { series: 'cfs_journal_sync_seconds_bucket{cluster="CfsJournalSlow",le="1"}', values: 0+100x70 }
      - { series: 'cfs_journal_sync_seconds_bucket{cluster="CfsJournalSlow",le="+Inf"}', values: 0+100x70 }
      - { series: 'cfs_journal_sync_seconds_bucket{cluster="fine-CfsJournalSlow",le="0.25"}', values: 0+995x70 }
      - { series: 'cfs_journal_sync_seconds_bucket{cluster="fine-CfsJournalSlow",le="1"}', values: 0+1000x70 }
      - { series: 'cfs_journal_sync_seconds_bucket{cluster="fine-CfsJournalSlow",le="+Inf"}', values: 0+1000x70 }
    promql_expr_test:
      - expr: group by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CfsDriveFailed",cluster="CfsDriveFailed"}', value: 1 }
          - { labels: '{alertname="CfsDriveSuspect",cluster="CfsDriveSuspect"}', value: 1 }
          - { labels: '{alertname="CfsDriveCorrupts",cluster="CfsDriveCorrupts"}', value: 1 }
          - { labels: '{alertname="CfsDiskFailing",cluster="CfsDiskFailing"}', value: 1 }
          - { labels: '{alertname="CfsDisksHot",cluster="CfsDisksHot"}', value: 1 }
          - { labels: '{alertname="CfsDiskWorn",cluster="CfsDiskWorn"}', value: 1 }
          - { labels: '{alertname="CfsDisksUnread",cluster="CfsDisksUnread"}', value: 1 }
          - { labels: '{alertname="CfsDrivesHang",cluster="CfsDrivesHang"}', value: 1 }
          - { labels: '{alertname="CfsJournalSlow",cluster="CfsJournalSlow"}', value: 1 }

  - name: cfs-trust
    interval: 1m
    input_series:
      - { series: 'cfs_certificate_expiry_timestamp_seconds{cluster="CfsCertificateExpires",kind="server"}', values: 518400x70 }
      - { series: 'cfs_certificate_expiry_timestamp_seconds{cluster="fine-CfsCertificateExpires",kind="server"}', values: 864000x70 }
      - { series: 'cfs_certificate_expiry_timestamp_seconds{cluster="CfsAuthorityExpires",kind="authority"}', values: 7000000x70 }
      - { series: 'cfs_certificate_expiry_timestamp_seconds{cluster="fine-CfsAuthorityExpires",kind="authority"}', values: 8000000x70 }
      - { series: 'cfs_certificate_issuers{cluster="CfsNoIssuer"}', values: 0x70 }
      - { series: 'cfs_certificate_issuers{cluster="fine-CfsNoIssuer"}', values: 1x69 0 }
      - { series: 'cfs_rejections_total{cluster="CfsRejections"}', values: 0+120x70 }
      - { series: 'cfs_rejections_total{cluster="fine-CfsRejections"}', values: 0+30x70 }
    promql_expr_test:
      - expr: group by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CfsCertificateExpires",cluster="CfsCertificateExpires"}', value: 1 }
          - { labels: '{alertname="CfsAuthorityExpires",cluster="CfsAuthorityExpires"}', value: 1 }
          - { labels: '{alertname="CfsNoIssuer",cluster="CfsNoIssuer"}', value: 1 }
          - { labels: '{alertname="CfsRejections",cluster="CfsRejections"}', value: 1 }

  - name: cfs-tier
    interval: 1m
    input_series:
      - { series: 'cfs_tier_lag_seconds{cluster="CfsTierDown"}', values: 0+60x70 }
      - { series: 'cfs_tier_up{cluster="CfsTierDown"}', values: 0x70 }
      - { series: 'cfs_tier_state{cluster="CfsTierDown",state="active"}', values: 1x70 }
      - { series: 'cfs_tier_up{cluster="fine-CfsTierDown"}', values: 0x70 }
      - { series: 'cfs_tier_lag_seconds{cluster="CfsTierBehind"}', values: 0+60x70 }
      - { series: 'cfs_tier_lag_seconds{cluster="fine-CfsTierBehind"}', values: 800x70 }
      - { series: 'cfs_tier_lag_seconds{cluster="fine-in-a-copy"}', values: 0+60x70 }
      - { series: 'cfs_tier_state{cluster="fine-in-a-copy",state="reading"}', values: 1x70 }
      - { series: 'cfs_tier_lost_bytes{cluster="CfsTierLostData"}', values: 1x70 }
      - { series: 'cfs_tier_lost_bytes{cluster="fine-CfsTierLostData"}', values: 0x70 }
      - { series: 'cfs_tier_drill_problems_count{cluster="CfsTierDrillFailed"}', values: 1x70 }
      - { series: 'cfs_tier_drill_problems_count{cluster="fine-CfsTierDrillFailed"}', values: 0x70 }
    promql_expr_test:
      - expr: group by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CfsTierDown",cluster="CfsTierDown"}', value: 1 }
          - { labels: '{alertname="CfsTierBehind",cluster="CfsTierBehind"}', value: 1 }
          - { labels: '{alertname="CfsTierLostData",cluster="CfsTierLostData"}', value: 1 }
          - { labels: '{alertname="CfsTierDrillFailed",cluster="CfsTierDrillFailed"}', value: 1 }

  - name: cfs-frontends
    interval: 1m
    input_series:
      - { series: 'cfs_client_waiting_seconds{cluster="CfsClientDisconnected"}', values: 0x69 61 }
      - { series: 'cfs_client_waiting_seconds{cluster="fine-CfsClientDisconnected"}', values: 0x69 4 }
      - { series: 'cfs_mount_longest_wait_seconds{cluster="CfsMountStuck"}', values: 200x70 }
      - { series: 'cfs_client_connected{cluster="CfsMountStuck"}', values: 1x70 }
      - { series: 'cfs_mount_longest_wait_seconds{cluster="fine-CfsMountStuck"}', values: 200x70 }
      - { series: 'cfs_client_connected{cluster="fine-CfsMountStuck"}', values: 0x70 }
      - { series: 'cfs_client_conflicts_total{cluster="CfsClientConflicts"}', values: 0x50 1x20 }
      - { series: 'cfs_client_conflicts_total{cluster="fine-CfsClientConflicts"}', values: 0 5x69 }
      - { series: 'cfs_client_detours{cluster="CfsClientDetour"}', values: 1x70 }
      - { series: 'cfs_client_detours{cluster="fine-CfsClientDetour"}', values: 0x69 1 }
      - { series: 'cfs_client_disk_cache_up{cluster="CfsClientCacheTrouble"}', values: 0x70 }
      - { series: 'cfs_client_disk_cache_up{cluster="fine-CfsClientCacheTrouble"}', values: 1x69 0 }
      - { series: 'cfs_frontend_errors_total{cluster="CfsProgramsGetErrors",error="EIO"}', values: 0x65 1x5 }
      - { series: 'cfs_frontend_errors_total{cluster="fine-CfsProgramsGetErrors",error="EIO"}', values: 0x70 }
      - { series: 'cfs_frontend_errors_total{cluster="fine-CfsProgramsGetErrors",error="ENOENT"}', values: 0+9x70 }
      - { series: 'cfs_frontend_errors_total{cluster="CfsS3ClientsGetErrors",error="InternalError"}', values: 0x65 1x5 }
      - { series: 'cfs_frontend_errors_total{cluster="fine-CfsS3ClientsGetErrors",error="NoSuchKey"}', values: 0+9x70 }
      - { series: 'cfs_pool_drive_up{cluster="CfsPoolDriveMissing"}', values: 0x70 }
      - { series: 'cfs_pool_drive_up{cluster="fine-CfsPoolDriveMissing"}', values: 1x70 }
      - { series: 'cfs_pool_writable{cluster="CfsPoolReadOnly"}', values: 0x70 }
      - { series: 'cfs_pool_writable{cluster="fine-CfsPoolReadOnly"}', values: 1x70 }
      - { series: 'cfs_pool_damaged_files{cluster="CfsPoolDamaged"}', values: 1x70 }
      - { series: 'cfs_pool_damaged_files{cluster="fine-CfsPoolDamaged"}', values: 0x70 }
      - { series: 'cfs_pool_scrub_age_seconds{cluster="CfsPoolScrubOverdue"}', values: 4000000x70 }
      - { series: 'cfs_pool_scrub_period_seconds{cluster="CfsPoolScrubOverdue"}', values: 0x70 }
      - { series: 'cfs_pool_scrub_age_seconds{cluster="fine-CfsPoolScrubOverdue"}', values: 1500000x70 }
      - { series: 'cfs_pool_scrub_period_seconds{cluster="fine-CfsPoolScrubOverdue"}', values: 1209600x70 }
    promql_expr_test:
      - expr: group by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CfsClientDisconnected",cluster="CfsClientDisconnected"}', value: 1 }
          - { labels: '{alertname="CfsMountStuck",cluster="CfsMountStuck"}', value: 1 }
          - { labels: '{alertname="CfsClientConflicts",cluster="CfsClientConflicts"}', value: 1 }
          - { labels: '{alertname="CfsClientDetour",cluster="CfsClientDetour"}', value: 1 }
          - { labels: '{alertname="CfsClientCacheTrouble",cluster="CfsClientCacheTrouble"}', value: 1 }
          - { labels: '{alertname="CfsProgramsGetErrors",cluster="CfsProgramsGetErrors"}', value: 1 }
          - { labels: '{alertname="CfsS3ClientsGetErrors",cluster="CfsS3ClientsGetErrors"}', value: 1 }
          - { labels: '{alertname="CfsPoolDriveMissing",cluster="CfsPoolDriveMissing"}', value: 1 }
          - { labels: '{alertname="CfsPoolReadOnly",cluster="CfsPoolReadOnly"}', value: 1 }
          - { labels: '{alertname="CfsPoolDamaged",cluster="CfsPoolDamaged"}', value: 1 }
          - { labels: '{alertname="CfsPoolScrubOverdue",cluster="CfsPoolScrubOverdue"}', value: 1 }
