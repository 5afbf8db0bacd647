import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import type { TxnResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { ObjectWriter, type RestoreResult } from '../kubernetes/objects/object-writer.js';
import { type ApplyOptions, applyPlan, type WritePlan } from './apply-plan.js';
import { isSameObjectContent, type RevertPlan } from './revert-plan.js';

export interface RevertRun extends Omit<ApplyOptions, 'isDryRun'> {
  readonly callOptions: () => CallOptions;
  readonly wallMillis: () => number;
  /** Gives Kubernetes time to see what was written. */
  readonly pause: () => Promise<void>;
  /** Gets each revision that the revert makes. Taking these back undoes it. */
  readonly onRevision: (revision: number) => void;
}

/**
 * Carries out a plan: the keys, the earlier objects, and then the deletion of created objects, which
 * the earlier ones no longer name. Returns the result of the restore of objects, if there is one.
 * @throws RpcError
 */
export async function applyRevert(
  plan: RevertPlan,
  run: RevertRun,
): Promise<RestoreResult | undefined> {
  const { kv, lease } = run.client;
  const txn: Client['kv']['txn'] = async (request, callOptions) => {
    const response = await kv.txn(request, callOptions);
    if (hasWritten(response)) run.onRevision(response.header?.revision ?? 0);
    return response;
  };
  const range: Client['kv']['range'] = (request, callOptions) => kv.range(request, callOptions);
  const options = { ...run, client: { kv: { txn, range }, lease } };
  await applyPlan(plan, options);
  const { restore, steps } = plan.objects;
  const result = restore && (await new ObjectWriter(restore, { ...run, kv: { txn } }).run());
  // Kubernetes needs a revision of its own for each object of a resource.
  for (const { kind, wanted, current } of steps) {
    if (kind === 'write' && !wanted && current) await applyPlan(deletionOf(current, plan), options);
  }
  return result;
}

/** The object's status may have changed since the plan was made. */
function deletionOf(planned: KeyValue, { decoding }: RevertPlan): WritePlan {
  const { key } = planned;
  return {
    dropsLostLeases: false,
    async *batches(read) {
      const now = await read(key);
      const { modRevision } = now && isSameObjectContent(planned, now, decoding) ? now : planned;
      yield { writes: [{ key, content: undefined, notAfter: modRevision, isExact: true }] };
    },
  };
}

function hasWritten({ responses }: TxnResponse): boolean {
  return responses.some(({ response }) => {
    if (response?.$case === 'responseTxn') return hasWritten(response.value);
    if (response?.$case === 'responseDeleteRange') return response.value.deleted > 0;
    return response?.$case === 'responsePut';
  });
}
