import type { Declarations } from './declaration.js';

/** The verdicts about a member's settings, and what it needs to start. */
export const START_VERDICTS = {
  'flag-unknown': {
    severity: 'critical',
    summary: "The member's release has no such flag",
    remedy: 'removes it, and names its successor',
  },
  'settings-invalid': {
    severity: 'critical',
    summary:
      "etcd refuses a value or a combination; a variable repeats a flag; `--initial-cluster` lacks the member's name or URL; `--force-new-cluster` was left in",
    remedy: 'corrects the setting',
  },
  'file-unusable': {
    severity: 'critical',
    summary:
      "A certificate, key or directory is missing, in no volume of the pod, mounted read-only, or inaccessible to the member's user, or a key does not match its certificate",
    remedy: 'changes its owner, or replaces it',
  },
  'directory-unused': {
    severity: 'critical',
    summary:
      'The member is started on a different directory than the one that was restored or has its data, or with a wrong `--wal-dir`',
    remedy: 'corrects `--data-dir` or the `hostPath`',
  },
  'port-in-use': {
    severity: 'critical',
    summary: "Another program is using the member's port",
    remedy: 'stops that program',
  },
  'address-not-local': {
    severity: 'critical',
    summary: 'The member is configured to listen on an address that its machine lacks',
    remedy: 'corrects the URLs',
  },
  'version-step': {
    severity: 'critical',
    summary:
      'A member is older than its cluster, or over one minor version ahead; or etcd 3.6 finds v2 keys',
    remedy: "returns to the cluster's version",
  },
} satisfies Declarations;
