/** See `../warnings.test.ts`. */
export const BACKUP_WARNINGS: Record<string, string[]> = {
  'cli/backup/backup-context.ts': [
    "the context's key file is absent: a backup that needs the key then fails to open",
  ],
  'cli/backup/run-report.ts': [
    'prints the warnings of make-backup.ts, each about a backup that is stored whole: an endpoint was passed over; the earlier backups cannot be listed, are dated later, have another key or another history; tagged or locked ones stay; changes expire after the default of a day; imported data is older than the files; the metrics of a run that fails anyway are not written',
    'the notes of a drill that backup verify gives too: what a restore needs beside the backup, and what no drill can check. What would stop a restore is a shortfall',
  ],
  'cli/backup/store-arguments.ts': ['prints the warnings of operations, which are judged there'],
  'commands/backup/prune.ts': [
    'with --quiet, a locked backup stays: nothing is lost, and a later run removes it. If it was named, the command fails',
  ],
  'commands/snapshot/save.ts': [
    'the member is damaged: only under the name etcdctl, which keeps its exit code',
    'the file has a new owner, as it does with etcdctl: its content is whole',
  ],
  'tools/backup/making/back-up.ts': [
    'an endpoint was passed over: the member that is used has proved to be up to date',
  ],
  'tools/backup/making/follow-backups.ts': [
    'passes on the warnings of make-backup.ts; see run-report.ts',
    'without --keep-within, changes are kept for a day: that is the documented default',
    'prints the two above, each once',
  ],
  'tools/backup/making/imported-cluster.ts': [
    'an older, imported backup keeps its derived cluster id: both backups restore, and retention keeps more',
  ],
  'tools/backup/retention/prune.ts': [
    'a backup has lost its file: pruning does not count it as sound, and backup verify fails on it',
    'timelines have lower numbers: no state is lost, and backup list shows the new ones',
    'a merged file is damaged: the small files with the same changes stay',
  ],
  'tools/backup/following/change-receiver.ts': [
    'the queue is full: later changes are fetched afterwards, and --time is refused where they have no times',
  ],
  'tools/backup/following/follower.ts': [
    'an index is not written: the changes are stored, and only slower to read',
    'small files are not merged or removed: the store has some changes twice',
  ],
  'tools/backup/segments/index-check.ts': [
    'an index is damaged: readers then use the file of changes itself',
  ],
  'tools/backup/following/member-choice.ts': [
    'an endpoint is silent or of another cluster: the changes come from a member with a quorum',
  ],
  'tools/backup/following/members-watch.ts': [
    'the members cannot be listed: all keys are stored, and the daily full backup has the members',
  ],
  'tools/backup/following/users-watch.ts': [
    'the users cannot be read: all keys are stored, with a mark at which a restore stops',
    'etcd 3.4 without metrics does not show a new password: likewise',
    'declares the method that prints these two',
    'prints these two, each once',
  ],
  'tools/library/backups.ts': [
    'passes the next one to onNotice',
    'passes on the warnings of make-backup.ts; see run-report.ts. Shortfalls are thrown',
  ],
  'tools/nodes/control-plane-files.ts': [
    'a systemd unit cannot be read: the files of etcd and of Kubernetes are required apart from it',
    'a volume is too large, or belongs to a pod that a control plane starts without: only configuration is promised, and a missing essential file fails the backup',
  ],
  'tools/stores/bucket/authorities.ts': [
    'a file of authorities has no certificate: a server that needs it is refused',
  ],
  'tools/stores/open-store.ts': ['prints the warnings of authorities.ts and open-s3-store.ts'],
  'tools/stores/s3/open-s3-store.ts': [
    'half of a pair of access keys is set, so another source is used: the bucket is the same, and accepts or refuses it',
  ],
};
