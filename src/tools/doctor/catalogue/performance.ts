import type { Declarations } from './declaration.js';

/** The verdicts about a slow cluster, and the clients that load it. */
export const PERFORMANCE_VERDICTS = {
  'apply-lags': {
    severity: 'critical',
    summary: 'Over 5,000 committed entries are waiting to be applied, so writes are refused',
    remedy: 'measures the disk',
  },
  'slow-disk': {
    severity: 'warning',
    summary:
      "A member's WAL fsyncs take 50 ms on average and most take over 32 ms, or slow syncs explain an [incident](incidents.md)",
    remedy: 'transfers leadership to a member with a fast disk',
  },
  'frequent-elections': {
    severity: 'warning',
    summary:
      'A member has seen five changes of leader, and ten per hour, that no restart explains. Three, at one per hour, are a note',
    remedy: 'says what to look at',
  },
  'large-reads': {
    severity: 'warning',
    summary:
      'Clients read over 32 MiB per second in responses of over 1 MiB, also among many small reads, or large lists explain an [incident](incidents.md)',
    remedy: 'stops the client, or shows which one it is',
  },
  'runaway-watcher': {
    severity: 'warning',
    summary:
      'Clients open over 500 watches per second and keep them open (over 10 per second if 100,000 are already open), or send over 5,000 watch requests per second, or their events explain an [incident](incidents.md)',
    remedy: 'stops the client, or shows which one it is',
  },
  'noisy-client': {
    severity: 'warning',
    summary:
      "One user, certificate or host takes half of an etcdkit member's time, or has 100,000 watchers",
    remedy: 'prints the [rule](limits.md#limits-that-you-set) that would limit it',
  },
  'limit-refusals': {
    severity: 'warning',
    summary:
      "An etcdkit member's limits file refused requests of other clients during the examination",
    remedy: 'names the rule, and lists the clients',
  },
  'member-paused': {
    severity: 'warning',
    summary:
      "A member's process stalls, as under a CPU limit: it answers nothing, or sends no heartbeats, while it waits for no disk and uses little CPU",
    remedy: 'says where to look for throttling',
  },
  'member-crashed': {
    severity: 'warning',
    summary: 'The leader was replaced, and started again without having logged a shutdown',
    remedy: 'says where the reason is recorded',
  },
  'slow-network': {
    severity: 'warning',
    summary:
      'Requests wait for the links between members: round trips take over 25 ms or connections time out',
    remedy: 'says what to measure',
  },
  'member-lags': {
    severity: 'warning',
    summary:
      'A voter with a fast disk lacks entries that another member had committed 2 s before, while the others serve',
    remedy: 'says which link to measure',
  },
  'blocking-defrag': {
    severity: 'warning',
    summary: 'Requests wait for a defragmentation',
    remedy: 'says when and how to defragment',
  },
  'slow-maintenance': {
    severity: 'warning',
    summary: 'The slowness begins and ends with a compaction or a snapshot',
    remedy: 'says how to make it cheaper',
  },
  'large-lease': {
    severity: 'warning',
    summary: 'Requests wait while the many keys of one or many leases are deleted',
    remedy: 'advises fewer keys for each lease',
  },
  'expensive-requests': {
    severity: 'warning',
    summary:
      'Range deletions, large writes, a flood of reads or writes, or password logins load a member',
    remedy: 'names the keys and clients',
  },
  'slow-requests': {
    severity: 'warning',
    summary: 'Requests are slow, and the evidence does not show why',
    remedy: 'names the candidates, and the measurement that tells them apart',
  },
  'failing-requests': {
    severity: 'warning',
    summary: 'Ten requests or proposals, and 5% of all requests, failed during the examination',
    remedy: 'says where the errors are',
  },
  'slow-watchers': {
    severity: 'warning',
    summary: 'Watchers stay behind for 3 s, while events wait to be sent',
    remedy: 'says what the client should change',
  },
  'leaked-leases': {
    severity: 'warning',
    summary:
      'At least 1,000 leases, and a tenth of all, have no key, and are ten times as many as the clients that keep leases alive. Those with a TTL of up to a minute count only while they are renewed',
    remedy: 'names their TTL, and finds who granted them',
  },
  'leaked-watchers': {
    severity: 'warning',
    summary:
      'A member has 10,000 watchers, two for each key and 1,000 for each watch stream; with more streams this is a note. Or its watchers have grown steadily for half an hour, by 1,000 and by half',
    remedy: 'says which clients to look at',
  },
  'descriptors-near': {
    severity: 'warning',
    summary: 'A member uses 80% of its file descriptors',
    remedy: 'says how to raise the limit',
  },
} satisfies Declarations;
