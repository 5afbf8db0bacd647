import type { Declarations } from './declaration.js';

/** The verdicts about the upkeep of a running cluster or standby. */
export const OPERATION_VERDICTS = {
  'server-error': {
    severity: 'critical',
    summary: 'A member reports an error or alarm that no rule covers',
    remedy: 'lists the alarms',
  },
  'invalid-limits': {
    severity: 'warning',
    summary: 'An etcdkit member has rejected its limits file',
    remedy: 'says which line to correct',
  },
  'clock-differs': {
    severity: 'warning',
    summary: 'A clock is over 2 seconds ahead or behind',
    remedy: 'sets the clock from a network time source',
  },
  'version-unsafe': {
    severity: 'warning',
    summary: 'A member runs a release with a known data inconsistency bug',
    remedy: 'upgrades it',
  },
  'versions-differ': {
    severity: 'warning',
    summary: 'Members are more than one minor version apart',
    remedy: 'upgrades the oldest',
  },
  'namespace-terminating': {
    severity: 'warning',
    summary:
      "A Kubernetes namespace has been terminating for two minutes, or for five seconds with a third party's finalizer. A bundle has this only with `--key-names`",
    remedy: 'shows or removes what holds it up',
  },
  'late-writes': {
    severity: 'critical',
    summary:
      'The former source of a [promoted cluster](join-follow-mirror.md#late-writes) still serves the moved keys, or cannot be watched',
    remedy: 'moves the remaining clients',
  },
  'copy-lags': {
    severity: 'warning',
    summary: 'An etcdkit standby is over 5 seconds behind its source, or cannot follow it',
    remedy: 'fails over from a source that is gone',
  },
  'saved-copy': {
    severity: 'warning',
    summary:
      'An etcdkit standby has [copied its source again](join-follow-mirror.md#when-the-source-comes-back-changed), and holds the earlier copy',
    remedy: 'compares that copy with the cluster',
  },
} satisfies Declarations;
