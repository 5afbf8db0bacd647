/** See `../warnings.test.ts`. */
export const RESTORE_WARNINGS: Record<string, string[]> = {
  'cli/backup/verify-report.ts': [
    'what the operator has chosen not to back up, or a drill was given no key to try: every check that was asked for has been made',
  ],
  'tools/backup/listing/list-backups.ts': [
    'the store is empty: so is the list, and --max-age fails',
    'the cluster was restored or has lost its data: the list is right, and --max-age fails while the newest state is empty',
    'the store has several clusters, or dates in the future: the list is right; a restore asks for a name, and --max-age fails on such a date',
    "a folder's ages are those of its files: --max-age fails then",
  ],
  'tools/backup/reading/store-reader.ts': [
    'the warnings about the chosen state, as in recovered-snapshot.ts',
    'a timeline before a restore has a doubtful backup: it is read only for revisions that no sound one has, and backup run and backup verify have failed for it',
  ],
  'tools/backup/restore/check-backups.ts': [
    'a backup for another key is not checked: the checked ones have the newest state and meet the demand without it',
    'the cluster had v2 keys, which no snapshot has: the backup is intact, and a restore of it exits with 7',
    'prints the warning of verify-backup.ts',
  ],
  'tools/backup/restore/node-plan.ts': [
    'the files come from a neighbouring or an earlier archive: the report names their time, and the restore exits with 7 if they are incomplete or lack a key',
    'no manifest was found: the user has given the name and the directory that it would supply',
  ],
  'tools/backup/restore/node-steps.ts': [
    'the backups have no files of other nodes: this node has all of its own, and the printed commands leave theirs out',
  ],
  'tools/backup/restore/recovered-snapshot.ts': [
    'later changes follow a backup that the user has named, the named one is doubtful (a restore then exits with 1), the history has changed, a clock was wrong, or another backup has the same revision: the state is the one that was asked for',
    'a damaged file was replaced by another backup of the same revision: the keys are the same',
  ],
  'tools/backup/restore/restore-backup.ts': [
    'the peers run without a quorum, or could not be asked: the restore fills an empty directory, and changes no peer',
    "a package's unit or the backup's settings stay as the machine has them, or a user who is not root owns the files: nothing is overwritten, and the data is whole",
    'an at-rest key could not be tried, as with KMS: the values are restored byte for byte',
    'this machine lacks a file of its static pods: no files were asked for, and a printed step brings them back',
    'a certificate has expired: it is restored as it was, and a printed step renews it',
    'a setting of the node could not be followed: all files of the backup are restored',
  ],
  'tools/backup/restore/restore.ts': [
    'authentication is off: the user has given --disable-auth',
    'users and roles are those of the full backup: the user has given --allow-incomplete',
    "Kubernetes' data has no bump: only under the names etcdutl and etcdctl, which keep etcd's behaviour",
    "a database may lag behind a WAL: the user has named the file itself, or uses the names of etcd's tools, which read no WAL",
    "later entries are known: only under the names of etcd's tools, or of a member that still works",
  ],
  'tools/backup/restore/stored-files.ts': [
    'an incomplete archive cannot be filled up: the restore then exits with 7',
    'an incomplete archive was filled up from the last complete one: no file is missing',
  ],
  'tools/backup/restore/verify-backup.ts': [
    "the file has no hash: a member's database never had one, so every check that applies was made",
  ],
  'tools/files/database/stored-alarms.ts': [
    'the snapshot has an alarm: it is restored as it was, and the cluster itself refuses requests until it is disarmed',
  ],
  'tools/files/snapshot-restore/snapshot-restore.ts': [
    'a bucket is skipped: no version of etcd reads it, and the snapshot still has it',
  ],
};
