# Prometheus rules for the backups of etcdkit. See ../backups.md.
groups:
  - name: etcd-backups
    rules:
      - alert: EtcdBackupMissing
        expr: time() - max by (job) (etcdkit_backup_last_success_timestamp_seconds) > 3 * 3600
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
