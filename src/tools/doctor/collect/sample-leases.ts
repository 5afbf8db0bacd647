import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { type LeaseSummary, summaryOf } from '../../read/leases/lease-groups.js';
import { surveyCluster } from '../../read/leases/lease-survey.js';
import { MANY_LEASES } from '../rules/leaked-leases.js';
import type { ClusterAccess } from './examined-server.js';
import type { Omissions } from './omissions.js';

/** Enough to tell the share of leases without keys within a few percent. */
const SAMPLE = { leases: 300, millis: 2000 };

/**
 * Samples the leases if there are many. The metrics cannot tell that: they count only the leases
 * that were granted since the member's start.
 */
export async function sampleLeases(
  client: Client,
  { callOptions }: ClusterAccess,
  omissions: Omissions,
): Promise<LeaseSummary | undefined> {
  try {
    const ids = (await client.lease.list(callOptions())).leases.map(({ ID }) => ID);
    if (ids.length < MANY_LEASES) return undefined;
    return summaryOf(await surveyCluster(client, ids, SAMPLE, callOptions));
  } catch (error) {
    // No failure of the examination: a health check need not be allowed to read all keys.
    omissions.add(`leases: ${errorText(error)}`);
    return undefined;
  }
}
