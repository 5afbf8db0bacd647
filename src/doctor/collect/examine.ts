import { errorText } from '../../client/errors.js';
import { nodeClock } from '../../platform/node-clock.js';
import type { DirectoryFacts, Facts } from '../facts.js';
import { diagnose } from '../rules/diagnose.js';
import { examineCluster } from './examine-cluster.js';
import type { ClusterAccess } from './examined-server.js';
import { largestRanges } from './largest-ranges.js';

export interface ExamineOptions {
  /** Empty if only directories are examined. */
  readonly endpoints: readonly string[];
  readonly directories: readonly DirectoryFacts[];
  readonly connectionFlags: readonly string[];
  readonly access: ClusterAccess;
}

/** Verdicts for which the largest key ranges are collected, to help explain them. */
const ABOUT_RANGES: ReadonlySet<string> = new Set(['quota-full', 'quota-near', 'large-reads']);

/** Collects the facts about a cluster and combines them with the facts about data directories. */
export async function examine(options: ExamineOptions): Promise<Facts> {
  const { endpoints, directories, connectionFlags, access } = options;
  const former = directories.find(({ members }) => members.length > 1)?.members ?? [];
  const { examined, ...cluster } = await examineCluster(endpoints, access, former);
  const facts: Facts = {
    atMillis: nodeClock.wallMillis(),
    connectionFlags,
    ranges: undefined,
    directories,
    ...cluster,
  };
  const client = examined.find((server) => server.client !== undefined)?.client;
  if (client === undefined || !diagnose(facts).some(({ id }) => ABOUT_RANGES.has(id))) return facts;
  try {
    return { ...facts, ranges: await largestRanges(client, access.callOptions) };
  } catch (error) {
    return { ...facts, omissions: [...facts.omissions, `largest ranges: ${errorText(error)}`] };
  }
}
