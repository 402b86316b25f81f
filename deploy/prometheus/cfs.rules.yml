# Alerts for cfs. Each runbook_url leads to the cure, in the manual that the packages install.
#
# Only the coordinator has the figures of the whole cluster, and any server can become it. So rules
# on those figures drop the label "instance", and a fail-over neither ends nor repeats an alert.
groups:
  - name: cfs-cluster
    rules:
      - alert: CfsUnavailable
        expr: |
          max by (cluster) (up{job="cfs-servers"}) == 0
          or max by (cluster) (cfs_server_available) == 0
          or max by (cluster) (cfs_serving) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No server of {{ $labels.cluster }} serves, so programs wait."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#no-server-serves
      # Servers that the cluster misses too have CfsServerDown, or are off on purpose.
      - alert: CfsTargetDown
        expr: |
          up{job=~"cfs-servers|cfs-frontends"} == 0
          unless on (cluster, job) (
            count by (cluster, job) (up{job="cfs-servers"} == 0)
            <= on (cluster) group_left () count by (cluster) (max by (cluster, node) (cfs_node_up) == 0)
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus gets no metrics from {{ $labels.instance }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-target-does-not-answer
      - alert: CfsServerDown
        expr: |
          max by (cluster, node, address) (cfs_node_up) == 0
          unless on (cluster, node) cfs_node_drained == 1
          unless on (cluster, node) cfs_node_maintenance == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Server {{ $labels.node }} ({{ $labels.address }}) is down."
          runbook_url: file:///usr/share/doc/cfs/operating/servers.md#a-server-is-down
      - alert: CfsNoSpareServer
        expr: |
          max by (cluster) (cfs_spare_nodes_count) == 0
          and count by (cluster) (group by (cluster, node) (cfs_node_up)) >= 3
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "The loss of one more server of {{ $labels.cluster }} would stop programs or lose data."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#no-server-may-fail
      - alert: CfsWorkerStopped
        expr: cfs_worker_stopped == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A defect has stopped the worker {{ $labels.worker }} on {{ $labels.instance }}."
          runbook_url: file:///usr/share/doc/cfs/operating/workers.md#after-a-defect
      - alert: CfsWorkerStuck
        expr: cfs_worker_stuck == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The worker {{ $labels.worker }} on {{ $labels.instance }} has work, and makes no progress."
          runbook_url: file:///usr/share/doc/cfs/operating/workers.md#stuck-work
      - alert: CfsHealthCritical
        expr: max by (cluster) (cfs_health_level) == 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The health of {{ $labels.cluster }} is critical."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-health-is-not-ok
      - alert: CfsHealthWarning
        expr: max by (cluster) (cfs_health_level) == 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.cluster }} has had a warning for an hour."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-health-is-not-ok

  - name: cfs-data
    rules:
      - alert: CfsShardsDark
        expr: max by (cluster) (cfs_dark_shards) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} shards lack a majority, so programs wait in some directories."
          runbook_url: file:///usr/share/doc/cfs/operating/servers.md#some-directories-wait
      - alert: CfsDataUnreadable
        expr: max by (cluster) (cfs_unreadable_bytes) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize1024 }}B of file data cannot be read."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#data-cannot-be-read
      - alert: CfsRebuildStuck
        expr: |
          max by (cluster) (cfs_degraded_bytes) > 0
          unless max by (cluster) (cfs_degraded_bytes) < max by (cluster) (cfs_degraded_bytes offset 15m)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize1024 }}B of file data lack fragments, and no rebuild reduces that."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-rebuild-does-not-go-on
      - alert: CfsRepairFailed
        expr: sum by (cluster) (cfs_repair_problems_fragments) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} fragments could not be repaired."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#data-cannot-be-read
      # Without a period, somebody should run cfs admin scrub once a month.
      - alert: CfsScrubOverdue
        expr: >-
          max by (cluster) (
            cfs_scrub_age_seconds > 1.5 * (cfs_scrub_period_seconds > 0) + 60
            or (cfs_scrub_age_seconds > 45 * 86400 and cfs_scrub_period_seconds == 0)
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Some data of {{ $labels.cluster }} was not checked for {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-scrub-is-behind
      - alert: CfsStateDamaged
        expr: sum by (cluster) (cfs_state_contradictions) > 0
        labels: { severity: critical }
        annotations:
          summary: "Records of the state contradict each other. Run cfs fsck --repair."
          runbook_url: file:///usr/share/doc/cfs/operating/drives.md#check-the-data
      - alert: CfsReplicaDiffers
        expr: sum by (cluster) (cfs_scrub_differing_replicas) > 0
        labels: { severity: critical }
        annotations:
          summary: "The metadata of a server differs from that of others. cfs admin status names it."
          runbook_url: file:///usr/share/doc/cfs/operating/servers.md#the-metadata-of-a-server-differs
      - alert: CfsSpaceFull
        expr: max by (cluster) (cfs_available_bytes) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The drives of {{ $labels.cluster }} are full, and writes wait or fail."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#space-runs-out
      - alert: CfsSpaceLow
        expr: |
          max by (cluster) (cfs_available_bytes / cfs_capacity_bytes) < 0.1
          unless on (cluster) ALERTS{alertname="CfsSpaceFull",alertstate="firing"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the space of {{ $labels.cluster }} is free."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#space-runs-out
      - alert: CfsSpaceRunningOut
        expr: |
          predict_linear(max by (cluster) (cfs_available_bytes)[6h:5m], 86400) < 0
          and max by (cluster) (cfs_available_bytes / cfs_capacity_bytes) < 0.3
          unless on (cluster) cfs_tier_up == 1
          unless on (cluster) ALERTS{alertname=~"CfsSpaceFull|CfsSpaceLow",alertstate="firing"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "At this rate the drives of {{ $labels.cluster }} are full within a day."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#space-runs-out
      - alert: CfsScheduleFails
        expr: max by (cluster) (cfs_snapshot_schedules_failing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} schedules of {{ $labels.cluster }} make no snapshots."
          runbook_url: file:///usr/share/doc/cfs/operating/snapshots.md#schedules
      - alert: CfsLatencyMissed
        expr: max by (cluster, name) (cfs_rate_latency_missed) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} misses its latency target on {{ $labels.cluster }}."
          runbook_url: file:///usr/share/doc/cfs/operating/rates.md#latency-targets
      - alert: CfsTenantNearlyFull
        expr: max by (cluster, name) (cfs_tenant_quota_used_ratio) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Tenant {{ $labels.name }} of {{ $labels.cluster }} has used over 90 % of its quota."
          runbook_url: file:///usr/share/doc/cfs/operating/tenants.md#watch-them
      - alert: CfsSiteStopped
        expr: max by (cluster, path) (cfs_site_stopped) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.path }} of {{ $labels.cluster }} is not replicated to its other site."
          runbook_url: file:///usr/share/doc/cfs/operating/sites.md#when-something-fails
      - alert: CfsSiteLag
        expr: |
          max by (cluster, path) (cfs_site_lag_seconds) > 900
          unless on (cluster, path) ALERTS{alertname="CfsSiteStopped",alertstate="firing"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The sites of {{ $labels.path }} of {{ $labels.cluster }} are over 15 minutes apart."
          runbook_url: file:///usr/share/doc/cfs/operating/sites.md#watch-it
      - alert: CfsSiteConflicts
        expr: max by (cluster, path) (cfs_site_conflicts) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.path }} of {{ $labels.cluster }} has conflicts with its other site."
          runbook_url: file:///usr/share/doc/cfs/operating/sites.md#conflicts
      - alert: CfsSiteClockSkew
        expr: max by (cluster, path) (cfs_site_clock_skew_seconds) > 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of the sites of {{ $labels.path }} of {{ $labels.cluster }} differ."
          runbook_url: file:///usr/share/doc/cfs/operating/sites.md#clocks
      - alert: CfsTimeJumped
        expr: max by (cluster) (cfs_time_jump_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Deleting by age waits in {{ $labels.cluster }}, because its time has jumped."
          runbook_url: file:///usr/share/doc/cfs/operating/time.md#after-a-jump
      - alert: CfsClockWrong
        expr: max by (cluster) (cfs_time_wrong_clocks) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A server of {{ $labels.cluster }} has a wrong clock."
          runbook_url: file:///usr/share/doc/cfs/operating/time.md#one-wrong-clock
      - alert: CfsLockOverdue
        expr: max by (cluster) (cfs_retention_overdue_seconds) > 3600
        labels: { severity: warning }
        annotations:
          summary: "A file of {{ $labels.cluster }} does not get its lock, because it stays open."
          runbook_url: file:///usr/share/doc/cfs/operating/retention.md#a-default-for-new-files
      - alert: CfsCacheTooLarge
        expr: max by (cluster, path) (cfs_cache_directory_used_bytes / (cfs_cache_directory_size_bytes > 0)) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cache {{ $labels.path }} of {{ $labels.cluster }} stays above its size."
          runbook_url: file:///usr/share/doc/cfs/operating/caches.md#when-files-go
      - alert: CfsQuotaFull
        expr: max by (cluster) (cfs_quotas{state="full"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} quotas of {{ $labels.cluster }} are used up."
          runbook_url: file:///usr/share/doc/cfs/operating/quotas.md#at-the-limit
      - alert: CfsWebhookFails
        expr: max by (cluster, webhook) (cfs_webhook_waiting_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The webhook {{ $labels.webhook }} of {{ $labels.cluster }} takes no events."
          runbook_url: file:///usr/share/doc/cfs/operating/feed.md#webhooks
      - alert: CfsIndexFails
        expr: max by (cluster) (cfs_index_problem) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The index of {{ $labels.cluster }} does not follow the changes."
          runbook_url: file:///usr/share/doc/cfs/operating/index.md#the-indexer

  - name: cfs-drives
    rules:
      - alert: CfsDriveFailed
        expr: max by (cluster, node, drive, path) (cfs_drive_state{state=~"failed|missing"}) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The drive {{ $labels.path }} of server {{ $labels.node }} is out of service."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-drive-is-bad
      - alert: CfsDriveSuspect
        expr: max by (cluster, node, drive, path) (cfs_drive_suspect) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The drive {{ $labels.path }} of server {{ $labels.node }} is slow or has many errors."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-drive-is-bad
      - alert: CfsDriveCorrupts
        expr: max by (cluster, node, drive, path) (increase(cfs_drive_errors_total{kind="checksum"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The drive {{ $labels.path }} of server {{ $labels.node }} has returned wrong bytes."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-drive-is-bad
      - alert: CfsDiskFailing
        expr: max by (cluster, node, model, serial) (cfs_disk_failing) == 1
        labels: { severity: warning }
        annotations:
          summary: "The disk {{ $labels.model }} with the serial number {{ $labels.serial }} in server {{ $labels.node }} announces its failure."
          runbook_url: file:///usr/share/doc/cfs/operating/disks.md#when-a-disk-warns
      - alert: CfsDisksHot
        expr: max by (cluster, node) (cfs_disk_hot * cfs_disk_present) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A disk of server {{ $labels.node }} warns of its temperature."
          runbook_url: file:///usr/share/doc/cfs/operating/disks.md#when-a-disk-warns
      - alert: CfsDiskWorn
        expr: max by (cluster, node, model, serial) (cfs_disk_wear_ratio) >= 0.9
        labels: { severity: warning }
        annotations:
          summary: "The disk {{ $labels.model }} with the serial number {{ $labels.serial }} in server {{ $labels.node }} has used {{ $value | humanizePercentage }} of its endurance."
          runbook_url: file:///usr/share/doc/cfs/operating/disks.md#when-a-disk-warns
      - alert: CfsDisksUnread
        expr: max by (cluster, node) ((time() - cfs_disk_read_timestamp_seconds) * cfs_disk_present) > 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The health of a disk of server {{ $labels.node }} was not read for over an hour."
          runbook_url: file:///usr/share/doc/cfs/operating/disks.md#set-it-up
      - alert: CfsDrivesHang
        expr: cfs_drives_silent_seconds > 30
        labels: { severity: critical }
        annotations:
          summary: "No drive of {{ $labels.instance }} has answered for {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/drives.md#when-a-drive-fails
      - alert: CfsJournalSlow
        expr: histogram_quantile(0.99, rate(cfs_journal_sync_seconds_bucket[5m])) > 0.25
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "One in 100 journal writes of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or more."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-journal-is-slow

  - name: cfs-trust
    rules:
      - alert: CfsCertificateExpires
        expr: cfs_certificate_expiry_timestamp_seconds{kind="server"} - time() < 7 * 86400
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has not renewed its certificate, which ends in {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#certificates-are-not-renewed
      - alert: CfsAuthorityExpires
        expr: min by (cluster) (cfs_certificate_expiry_timestamp_seconds{kind="authority"}) - time() < 90 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The authority of {{ $labels.cluster }} ends in {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/security.md#replace-the-authority
      - alert: CfsNoIssuer
        expr: max by (cluster) (cfs_certificate_issuers) == 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "No server of {{ $labels.cluster }} issues certificates, so mounts lose their access within a day."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#certificates-are-not-renewed
      - alert: CfsRejections
        expr: sum by (cluster, reason) (rate(cfs_rejections_total[5m])) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} rejects {{ $value | humanize }} calls per second ({{ $labels.reason }})."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#calls-are-rejected

  - name: cfs-tier
    rules:
      - alert: CfsTierDown
        expr: |
          max by (cluster) (cfs_tier_up) == 0
          and on (cluster) cfs_tier_state{state="active"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The store of the S3 tier of {{ $labels.cluster }} does not work."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-bucket-is-behind
      - alert: CfsTierBehind
        expr: |
          max by (cluster) (cfs_tier_lag_seconds) > 900
          unless on (cluster) cfs_tier_state{state="reading"}
          unless on (cluster) ALERTS{alertname="CfsTierDown",alertstate="firing"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The loss of all drives would cost the changes of the last {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-bucket-is-behind
      - alert: CfsTierLostData
        expr: max by (cluster) (cfs_tier_lost_bytes) > 0
        labels: { severity: critical }
        annotations:
          summary: "The bucket has lost {{ $value | humanize1024 }}B that the drives do not have."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-bucket-has-lost-data
      - alert: CfsTierDrillFailed
        expr: max by (cluster) (cfs_tier_drill_problems_count) > 0
        labels: { severity: critical }
        annotations:
          summary: "The last drill has found {{ $value }} problems, so a restore may fail."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#the-bucket-has-lost-data

  - name: cfs-frontends
    rules:
      - alert: CfsClientDisconnected
        expr: cfs_client_waiting_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not reached its cluster for {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-mount-waits
      - alert: CfsMountStuck
        expr: cfs_mount_longest_wait_seconds > 120 and cfs_client_connected == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A call on the mount {{ $labels.instance }} has waited for {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#a-mount-waits
      - alert: CfsClientConflicts
        expr: increase(cfs_client_conflicts_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Late changes of {{ $labels.instance }} have conflicted. Look into lost+found."
          runbook_url: file:///usr/share/doc/cfs/operating/outages.md#conflicts
      - alert: CfsClientDetour
        expr: cfs_client_detours > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reaches {{ $value }} servers only through another one."
          runbook_url: file:///usr/share/doc/cfs/operating/servers.md#a-mount-does-not-reach-one-server
      - alert: CfsClientCacheTrouble
        expr: cfs_client_disk_cache_up == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cache of {{ $labels.instance }} on its local disk does not work fully."
          runbook_url: file:///usr/share/doc/cfs/operating/training.md#the-cache
      - alert: CfsProgramsGetErrors
        expr: increase(cfs_frontend_errors_total{error=~"EIO|ENOSPC"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Programs on {{ $labels.instance }} get {{ $labels.error }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#programs-get-errors
      - alert: CfsS3ClientsGetErrors
        expr: increase(cfs_frontend_errors_total{error=~"InternalError|InsufficientCapacity|ServiceUnavailable"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Clients of the S3 gateway {{ $labels.instance }} get {{ $labels.error }}."
          runbook_url: file:///usr/share/doc/cfs/operating/monitoring.md#s3-clients-get-errors
      - alert: CfsPoolDriveMissing
        expr: cfs_pool_drive_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The drive {{ $labels.drive }} of the pool {{ $labels.instance }} is missing."
          runbook_url: file:///usr/share/doc/cfs/operating/pool.md#when-something-fails
      - alert: CfsPoolReadOnly
        expr: cfs_pool_writable == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The pool {{ $labels.instance }} accepts no changes."
          runbook_url: file:///usr/share/doc/cfs/operating/pool.md#when-something-fails
      - alert: CfsPoolScrubOverdue
        expr: >-
          cfs_pool_scrub_age_seconds > 1.5 * (cfs_pool_scrub_period_seconds > 0) + 60
          or (cfs_pool_scrub_age_seconds > 45 * 86400 and cfs_pool_scrub_period_seconds == 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Some data of the pool {{ $labels.instance }} was not checked for {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/cfs/operating/pool.md#the-automatic-scrub
      - alert: CfsPoolDamaged
        expr: cfs_pool_damaged_files > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} files of the pool {{ $labels.instance }} are damaged on their drives."
          runbook_url: file:///usr/share/doc/cfs/operating/pool.md#when-something-fails
