# Prometheus rules for the backups of etcdkit. See ../backups.md.
groups:
  - name: etcd-backups
    rules:
      - alert: EtcdBackupMissing
        # A follower makes a full backup only once a day.
        expr: >-
          time() - max by (job) (etcdkit_backup_last_success_timestamp_seconds) > 3 * 3600
          unless time() - max by (job) (etcdkit_backup_follow_last_success_timestamp_seconds) < 3600
          and time() - max by (job) (etcdkit_backup_last_success_timestamp_seconds) < 27 * 3600
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
      - alert: EtcdBackupNotProven
        expr: time() - max by (job) (etcdkit_backup_drill_last_success_timestamp_seconds) > 8 * 86400
        labels:
          severity: warning
        annotations:
          summary: "No backup of {{ $labels.job }} passed a drill for {{ $value | humanizeDuration }}"
      - alert: EtcdBackupStateOld
        # A time in the future comes from a wrong clock.
        expr: >-
          abs(time() - max by (job) (etcdkit_backup_restorable_until_timestamp_seconds)) > 600
          and max by (job) (etcdkit_backup_follow_last_timestamp_seconds)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The newest state of {{ $labels.job }} that can be restored is {{ $value | humanizeDuration }} old"
      - alert: EtcdBackupWindowShort
        expr: >-
          time() - max by (job) (etcdkit_backup_restorable_from_timestamp_seconds) < 14 * 86400
          and max by (job) (etcdkit_backup_follow_last_timestamp_seconds)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The states of {{ $labels.job }} go back only {{ $value | humanizeDuration }} without a gap"
