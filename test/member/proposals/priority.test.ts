import { expect, it } from 'vitest';
import { Cluster } from '../../../src/member/membership/cluster.js';
import { Proposals } from '../../../src/member/proposals/proposals.js';
import { NONE } from '../../../src/raft/types.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { ManualClock } from '../../support/manual-clock.js';

const CALLER = { username: '', authRevision: 0 };
const TOO_MANY = 'etcdserver: too many requests';

/**
 * Proposes a request while `lag` committed entries wait to be applied. Returns the error message,
 * which is `proposed` if the request reached the log.
 */
function refusal(kind: 'leaseRevoke' | 'leaseGrant', lag: number, hasPriority: boolean) {
  const proposals = new Proposals({
    clock: new ManualClock(),
    timeoutMillis: 1000,
    cluster: new Cluster(1n, 2n, new MemoryBackend({})),
    leadership: { leader: NONE, isLocal: false, electedMillis: 0, lostMillis: 0 },
    transport: { activeSince: () => undefined },
    electionMillis: 1000,
    member: { committedIndex: lag, appliedIndex: 0, stopError: undefined },
    log: { propose: (proposal) => proposal.drop(new Error('proposed')) },
    maxRequestBytes: 1000,
    prioritizesLeaseRevoke: hasPriority,
    metrics: undefined,
    onProposed: undefined,
  });
  const request = kind === 'leaseGrant' ? { ID: 1n, TTL: 1n } : { ID: 1n };
  return proposals.propose(request, Buffer.alloc(0), { kind, caller: CALLER }).then(
    () => '',
    (error: Error) => error.message,
  );
}

it.each([
  ['leaseRevoke', 5000, false, 'proposed'],
  ['leaseRevoke', 5001, false, TOO_MANY],
  ['leaseRevoke', 5001, true, 'proposed'],
  ['leaseRevoke', 10_000, true, 'proposed'],
  ['leaseRevoke', 10_001, true, TOO_MANY],
  ['leaseGrant', 5001, true, TOO_MANY],
] as const)('%s with %i waiting entries and priority %s: %s', async (kind, lag, on, result) => {
  expect(await refusal(kind, lag, on)).toBe(result);
});
