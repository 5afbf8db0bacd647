/** The doctor's rule for a client that takes ever new leases, and does not revoke the old ones. */

import { keyBytes } from '../../../base/bytes.js';
import { many } from '../../../base/counted.js';
import { shownKey } from '../../../base/shown-key.js';
import { type LeaseGroup, type LeaseSummary, ttlText } from '../../read/leases/lease-groups.js';
import { clusterCommand, fileCommand } from '../advice.js';
import type { Facts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { increase, openStreams } from '../series/metrics.js';
import { sum } from '../series/numbers.js';
import type { Rule, Step } from '../verdict.js';

/** Kubernetes has about one lease for each minute of an event's lifetime. */
export const MANY_LEASES = 1000;
/** A smaller share of a sample would be too uncertain. */
const UNUSED_SHARE = 0.1;
/** A client that waits for a lock has a lease or two without a key, and keeps them alive. */
const LEASES_PER_CLIENT = 10;
const SHORT_TTL_SECONDS = 60;

export const leakedLeases: Rule = (facts) => {
  const evidence = facts.leases ? sampledEvidence(facts, facts.leases) : countedEvidence(facts);
  if (evidence.length === 0) return [];
  const next = [
    grantorStep(facts),
    { text: 'Make that client reuse its lease, revoke it, or ask for a shorter TTL' },
  ];
  return [{ id: 'leaked-leases', title: 'Many leases have no key', evidence, next }];
};

function sampledEvidence(facts: Facts, summary: LeaseSummary): string[] {
  const { leases, withoutKeys, sampled, groups } = summary;
  const clients = sum(
    answering(facts).map(({ metrics }) => openStreams(metrics?.last ?? {}, 'LeaseKeepAlive') ?? 0),
  );
  const least = Math.max(MANY_LEASES, UNUSED_SHARE * leases, LEASES_PER_CLIENT * clients);
  const lasting = groups.filter((group) => group.keys === 0 && isLasting(facts, group));
  const [unused] = lasting;
  if (unused === undefined || sum(lasting.map((group) => group.leases)) < least) return [];
  const method = sampled === undefined ? '' : `, by a random sample of ${sampled}`;
  const ttl = ttlText(unused.ttl);
  // A client that puts its key again with each new lease still has the last one in use.
  const alike = groups.find(
    ({ keys, prefix, ttl: own }) => keys > 0 && prefix && ttlText(own) === ttl,
  );
  return [
    `about ${many(withoutKeys, 'lease')} of ${many(leases, 'lease')} have no key${method}`,
    `about ${many(unused.leases, 'of them has', 'of them have')} a TTL of ${ttl}`,
    ...(alike
      ? [`other leases with that TTL have keys under ${shownKey(keyBytes(alike.prefix))}`]
      : []),
  ];
}

/** Leases with a short TTL end by themselves, unless a client keeps renewing them. */
function isLasting(facts: Facts, { leases, ttl }: LeaseGroup): boolean {
  if (ttl === undefined || ttl.max > SHORT_TTL_SECONDS) return true;
  const perSecond = answering(facts).map(({ metrics }) =>
    metrics?.seconds
      ? increase(metrics, 'etcd_debugging_lease_renewed_total') / metrics.seconds
      : 0,
  );
  return sum(perSecond) >= leases / ttl.max;
}

/** For a user who may not list the leases: they outnumber the keys, and are not renewed. */
function countedEvidence(facts: Facts): string[] {
  // Only the leader counts renewals.
  const renewed = sum(
    answering(facts).map(({ metrics }) => metrics?.last.etcd_debugging_lease_renewed_total ?? 0),
  );
  return answering(facts)
    .flatMap((server) => {
      const {
        etcd_debugging_lease_granted_total: granted = 0,
        etcd_debugging_lease_revoked_total: revoked = 0,
        etcd_debugging_mvcc_keys_total: keys = 0,
      } = server.metrics?.last ?? {};
      const open = granted - revoked;
      if (open < MANY_LEASES || open < 2 * keys || renewed >= open) return [];
      return `${serverName(facts, server)}: ${many(granted, 'lease')} granted and ${many(revoked, 'lease')} ended since it started, for ${many(keys, 'key')}`;
    })
    .slice(0, 1);
}

function grantorStep(facts: Facts): Step {
  const words = ['lease', 'list', '--summary'];
  const directory = facts.directories.find(({ isInUse }) => isInUse);
  if (directory === undefined) {
    const text =
      "Count them by TTL and prefix. With --from and a member's data directory in place of the endpoints, this also names the user who granted them";
    return { text, command: clusterCommand(facts, words) };
  }
  const wal = directory.walDirectory === undefined ? [] : [`--wal-dir=${directory.walDirectory}`];
  const command = fileCommand([...words, `--from=${directory.path}`, ...wal]);
  return { text: 'Find the user who granted them in the WAL', command };
}
