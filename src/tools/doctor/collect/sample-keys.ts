/**
 * Decides which samples of the keys the doctor reads. They put load on a member that may be in
 * trouble, so each is read only if the other facts show that the report can use it.
 */

import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { ClusterSource } from '../../sources/cluster-source.js';
import type { Facts, ServerStatus } from '../facts.js';
import { diagnose } from '../rules/diagnose.js';
import { growthNotes } from '../rules/growth.js';
import { mayHaveLoop } from '../rules/hot-keys.js';
import { mayHideHistory } from '../rules/space.js';
import { type MetricsWindow, total } from '../series/metrics.js';
import type { ClusterAccess } from './examined-server.js';
import { type FoundRanges, largestRanges } from './largest-ranges.js';
import type { Omissions } from './omissions.js';
import { recentWrites } from './recent-writes.js';

/** Verdicts for which the largest key ranges are collected, to explain or to confirm them. */
const ABOUT_RANGES: ReadonlySet<string> = new Set([
  'quota-full',
  'quota-near',
  'not-compacted',
  'write-churn',
  'large-reads',
]);

/** Verdicts that the latest writes can explain. */
const ABOUT_WRITES: ReadonlySet<string> = new Set(['quota-full', 'not-compacted', 'write-churn']);

interface SampledMember {
  readonly client: Client;
  readonly status: ServerStatus;
  readonly access: ClusterAccess;
  readonly omissions: Omissions;
}

export async function sampleKeys(facts: Facts, member: SampledMember): Promise<Partial<Facts>> {
  const needsRanges = mayHideHistory(facts) || hasVerdict(facts, ABOUT_RANGES);
  const ranges = needsRanges ? await readRanges(facts, member) : undefined;
  const needsWrites =
    mayHaveLoop(facts) ||
    growthNotes(facts).length > 0 ||
    hasVerdict({ ...facts, ...ranges }, ABOUT_WRITES);
  return { ...ranges, ...(needsWrites && { recentWrites: await readWrites(facts, member) }) };
}

function hasVerdict(facts: Facts, ids: ReadonlySet<string>): boolean {
  return diagnose(facts).some(({ id }) => ids.has(id));
}

function metricsOf({ servers }: Facts, { memberId }: ServerStatus): MetricsWindow | undefined {
  return servers.find((each) => each.memberId === memberId && each.metrics)?.metrics;
}

async function readRanges(
  facts: Facts,
  { client, status, access, omissions }: SampledMember,
): Promise<FoundRanges | undefined> {
  const samples = metricsOf(facts, status)?.last ?? {};
  try {
    const found = await largestRanges({
      client,
      callOptions: access.callOptions,
      limitMillis: access.connectMillis,
      usedBytes: status.usedBytes || status.databaseBytes,
      compactRevision: total(samples, 'etcd_debugging_mvcc_compact_revision'),
    });
    if (found.currentKeys === undefined) {
      omissions.add('largest ranges: only the first prefixes; `etcdkit data du` adds up all keys');
    }
    return found;
  } catch (error) {
    omissions.addObstacle('space', `largest ranges: ${errorText(error)}`);
    return undefined;
  }
}

async function readWrites(
  facts: Facts,
  { client, status, access, omissions }: SampledMember,
): Promise<Facts['recentWrites']> {
  const { callOptions } = access;
  const metrics = metricsOf(facts, status);
  try {
    return await recentWrites(new ClusterSource({ client, name: '', callOptions }), metrics);
  } catch (error) {
    // No failure of the examination: a health check need not be allowed to read all keys, and a
    // compaction may overtake the sample.
    omissions.add(`hot keys: ${errorText(error)}`);
    return undefined;
  }
}
