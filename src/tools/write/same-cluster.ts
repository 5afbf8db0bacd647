import { randomBytes } from 'node:crypto';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { kinshipOf } from '../../client/same-cluster.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { sourceAt } from '../sources/abilities.js';
import { extentOf } from '../sources/history/extent.js';
import { matchExtents } from '../sources/history/same-history.js';
import type { KeySource, SourceRange } from '../sources/source.js';

/** The lease of the test is revoked at once, so its TTL matters only if the process is killed. */
const PROBE_LEASE_SECONDS = 600;

interface Connection {
  readonly client: Client;
  readonly callOptions?: (() => CallOptions) | undefined;
}

type Question =
  /** Files, backups or a cluster. `scope` has the keys that the user is known to be allowed to read. */
  | { readonly source: KeySource; readonly target: KeySource; readonly scope: SourceRange }
  /** Two running clusters. */
  | { readonly source: Connection; readonly target: Connection; readonly mayWrite: boolean };

/**
 * Whether keys come from the cluster that they are written to. Equal cluster ids do not tell: clusters
 * with default settings share one, and a proxy may leave it out. In doubt the answer is yes, which keeps
 * the callers from reviving a lease and from deleting the only copy of a key.
 */
export async function isSameCluster(question: Question): Promise<boolean> {
  if ('scope' in question) return hasSameHistory(question.source, question.target, question.scope);
  const { source, target, mayWrite } = question;
  if (mayWrite) return sharesLeases(source, target);
  const callOptions = () => target.callOptions?.() ?? {};
  return (await kinshipOf(source.client, target.client, callOptions, nodeClock)) !== 'different';
}

async function hasSameHistory(
  source: KeySource,
  target: KeySource,
  scope: SourceRange,
): Promise<boolean> {
  if (source === target) return true;
  const { clusterId } = await target.identity();
  if (source.backup && clusterId && BigInt(`0x${source.backup.clusterId}`) !== clusterId)
    return false;
  source.liftScope();
  const stored = await extentOf(source);
  const live = await extentOf(await sourceAt(target, undefined));
  // One cluster is never behind what was read from it before.
  if (live.last < stored.last) return false;
  return (await matchExtents([live], [stored], scope)).kind !== 'different';
}

/** Grants a lease through one connection, and revokes it through the other. That is a proof. */
async function sharesLeases(one: Connection, other: Connection): Promise<boolean> {
  const request = { ID: randomBytes(8).readBigUInt64BE() >> 1n, TTL: PROBE_LEASE_SECONDS };
  const { ID } = await other.client.lease.grant(request, other.callOptions?.());
  try {
    await one.client.lease.revoke(ID, { ...one.callOptions?.(), expected: 'LeaseNotFound' });
    return true;
  } catch (error) {
    if (!isEtcdError(error, 'LeaseNotFound')) throw error;
  }
  await other.client.lease.revoke(ID, other.callOptions?.());
  return false;
}
