/** See `../warnings.test.ts`. */
export const FILE_WARNINGS: Record<string, string[]> = {
  'cli/salvage/verify-database.ts': [
    "a file without a hash, or with one valid meta page, is a whole state at the revision that is printed; any copy of a member's db may be behind its WAL, and a restore refuses it by default",
  ],
  'cli/sources/database-only.ts': [
    "the WAL beside a database file has later changes: the user has named that file, which is the way to ask for the database as it is, and the member's files stay unchanged",
  ],
  'cli/wal/raw-dump.ts': [
    'a file is ignored because its name does not end with .wal: a server ignores it too, and etcd-dump-logs prints this line',
  ],
  'cli/serve/read-only/serve-read-only.ts': [
    "another user's connection was closed: that client fails, and the owner's are served",
  ],
  'commands/exec.ts': [
    "a setting of the temporary server is deprecated or has no effect: the server logs the same, and no data is concerned. Or another user's connection was closed, and that client fails",
  ],
  'commands/export.ts': [
    'the cluster version is left out: it is newer than the --target-version that the user has asked for, and no key, lease or user depends on it',
    'a running downgrade is left out: likewise',
  ],
  'commands/wal/grep.ts': [
    'a WAL has no reads, and users only with authentication: explains why nothing was found, which has the exit code 1',
  ],
  'tools/files/database/stored-alarms.ts': [
    'the data has an alarm: all of it is restored, and the cluster itself then refuses writes until the alarm is disarmed',
  ],
  'tools/files/members/migrate.ts': [
    'the storage version was cleared by force: the user has asked for it with --force, and etcdutl logs this line',
    'the storage version was set by force: likewise',
  ],
};
