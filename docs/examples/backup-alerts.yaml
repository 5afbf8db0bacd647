# Prometheus rules for the backups of etcdkit. See ../backups.md.
#
# Each `job` stands for one cluster. If a job collects the metrics of several clusters, replace `job`
# by a label that tells them apart, and repeat the two rules with `absent` for each of its values.
#
# `last_over_time` keeps an alert firing when the machine that wrote the metrics is gone. So after you
# retire a continuous backup, delete its metrics file, and silence its alert for a week.
groups:
  - name: etcd-backups
    rules:
      - alert: EtcdBackupMissing
        # While continuous backup runs, one full backup a day is enough.
        expr: >-
          abs(time() - max by (job) (last_over_time(etcdkit_backup_last_success_timestamp_seconds[7d]))) > 3 * 3600
          unless (
            time() - max by (job) (last_over_time(etcdkit_backup_follow_last_success_timestamp_seconds[7d])) < 3600
            and time() - max by (job) (last_over_time(etcdkit_backup_last_success_timestamp_seconds[7d])) < 27 * 3600
          )
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
      - alert: EtcdBackupMetricsMissing
        expr: >-
          absent(etcdkit_backup_last_timestamp_seconds)
          and absent(etcdkit_backup_follow_last_timestamp_seconds)
        for: 3h
        labels:
          severity: critical
        annotations:
          summary: "No program reports backups of etcd: none has started, or its metrics are not collected"
      - alert: EtcdBackupStateOld
        # A time in the future comes from a wrong clock. A continuous backup that has never stored anything
        # knows no newest state, so its last success stands in.
        expr: >-
          abs(time() - (
            max by (job) (last_over_time(etcdkit_backup_restorable_until_timestamp_seconds[7d]))
            or max by (job) (last_over_time(etcdkit_backup_follow_last_success_timestamp_seconds[7d]))
          )) > 600
          and max by (job) (last_over_time(etcdkit_backup_follow_last_timestamp_seconds[7d]))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The newest state of {{ $labels.job }} that can be restored is {{ $value | humanizeDuration }} old"
      - alert: EtcdBackupNodeFailing
        # Any node can back up the data, but only its own files. A continuous backup makes up for the
        # files that its full backup has missed. A server's last attempt grows old once it no longer leads.
        expr: >-
          time() - etcdkit_backup_follow_last_success_timestamp_seconds > 1800
          or (
            etcdkit_backup_last_succeeded == 0
            and time() - etcdkit_backup_last_success_timestamp_seconds > 3 * 3600
            and time() - etcdkit_backup_last_timestamp_seconds < 27 * 3600
            unless etcdkit_backup_follow_last_timestamp_seconds
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The backups of {{ $labels.job }} on {{ $labels.instance }} have stopped, fail, or lack files of that node"
      - alert: EtcdBackupWindowShort
        # 14 days are the retention period (--keep-within).
        expr: >-
          time() - max by (job) (etcdkit_backup_restorable_from_timestamp_seconds) < 14 * 86400
          and max by (job) (etcdkit_backup_follow_last_timestamp_seconds)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The states of {{ $labels.job }} go back only {{ $value | humanizeDuration }} without a gap"
      - alert: EtcdBackupClusterEmptied
        # A test restore passes again once the cluster is restored, or with `--accept-reset`.
        expr: >-
          max by (job) (etcdkit_backup_cluster_reset) == 1
          unless max by (job) (etcdkit_backup_drill_last_success_timestamp_seconds)
          > max by (job) (etcdkit_backup_last_success_timestamp_seconds)
        labels:
          severity: critical
        annotations:
          summary: "The cluster {{ $labels.job }} seems to have lost its data; etcdkit backup verify --drill says what to do"
      - alert: EtcdBackupDrillFailed
        # The drills of new backups need no key, and must not hide a failure of those that use it.
        expr: >-
          max by (job) (etcdkit_backup_drill_last_timestamp_seconds)
          > max by (job) (etcdkit_backup_drill_last_success_timestamp_seconds)
          or max by (job) (etcdkit_backup_verify_last_timestamp_seconds)
          > max by (job) (etcdkit_backup_verify_last_success_timestamp_seconds)
        labels:
          severity: warning
        annotations:
          summary: "The last drill of a backup of {{ $labels.job }} failed"
      - alert: EtcdBackupNotProven
        expr: >-
          time() - max by (job) (last_over_time(etcdkit_backup_verify_last_success_timestamp_seconds[14d])) > 8 * 86400
          or time() - max by (job) (last_over_time(etcdkit_backup_drill_last_success_timestamp_seconds[14d])) > 8 * 86400
        labels:
          severity: warning
        annotations:
          summary: "No backup of {{ $labels.job }} passed a drill for {{ $value | humanizeDuration }}"
      - alert: EtcdBackupDrillMissing
        # A new set-up has a day for its first test restore.
        expr: absent(etcdkit_backup_drill_last_timestamp_seconds)
        for: 26h
        labels:
          severity: warning
        annotations:
          summary: "No program reports drills of the backups of etcd"
