/** See `../warnings.test.ts`. */
export const CLUSTER_WARNINGS: Record<string, string[]> = {
  'cli/etcdctl/auth/grant-note.ts': [
    'a granted prefix has no final separator: the grant is exactly what was typed, as in etcdctl, and a prefix such as "app" may be meant',
  ],
  'cli/etcdctl/kv/range-warning.ts': [
    "a range is deleted in two seconds: etcdctl's own text, before the deletion that was typed",
  ],
  'cli/etcdctl/lock/run-under-lock.ts': [
    'the lock is lost: said at once while the program still runs, and the command then fails',
  ],
  'commands/cert/renew.ts': ['prints the warning of tools/cluster/certificates/renewal.ts'],
  'commands/cluster/init.ts': ['prints the warnings of tools/cluster/setup/cluster-files.ts'],
  'commands/fault.ts': ['prints the warnings of testing/faults.ts'],
  'commands/lock.ts': [
    "a TTL that is not positive is ignored: etcdctl's own log line; the lock works with the default",
  ],
  'testing/cluster.ts': ['sends the warnings of test servers to the process by default'],
  'testing/console-logger.ts': ["declares a method of the user's logger, and says nothing"],
  'testing/faults.ts': [
    'declares the callback for the next two, and says nothing',
    'there was no lease: afterwards none exists, which is all that the fault promises',
    'there was no login: afterwards none exists, which is all that the fault promises',
  ],
  'testing/provisions.ts': [
    'declares the callback for the warnings of members, and says nothing',
    'passes on the warnings of testing/settings.ts',
  ],
  'testing/real/real-member.ts': [
    'the first election is not hastened: a line of the log; it takes place after its timeout',
    'a member has ended by itself: its clients see that, and the exit code is that of their program',
    'a connection was closed after an error: a line of the log; its client gets an error too',
  ],
  'testing/settings.ts': [
    "the server's own warnings about its flags: it starts with them as etcd does",
    'each member has its own audit log: all records are written, and this tells where',
    'a flag has no effect, such as one for TLS without TLS: etcd ignores it too, and the endpoints that the test gets show how it is served',
  ],
  'tools/cluster/certificates/renewal.ts': [
    'passes on the next one',
    'certificates end with their authority, before --days: none could be valid for longer, the report has the true date, and a renewal that gains nothing fails',
    'every user could read a private key, and cannot after the renewal: the certificate is renewed, and the owner and the group of the file keep their rights',
  ],
  'tools/cluster/setup/cluster-files.ts': [
    'an even number of members tolerates no more failures: advice; the cluster is the one that was asked for',
  ],
  'tools/doctor/prometheus/api.ts': [
    'a warning in a reply of Prometheus: makes the examination incomplete, so doctor fails',
    'a partial reply of Prometheus: makes the examination incomplete, so doctor fails',
  ],
  'tools/doctor/report.ts': [
    'notes, such as an ignored setting, a learner or v2 keys: findings about a cluster that works; what fails a check or leaves it open sets the exit code',
  ],
};
