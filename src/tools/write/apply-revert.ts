import { mayLackKeys, requireSound } from '../sources/completeness.js';
import type { PlanBatch, WritePlan } from './apply-plan.js';
import { deleteObjects } from './object-writes.js';
import type { RevertPlan, RevertStep } from './revert-plan.js';
import type { KeyOutcome } from './write-report.js';

/**
 * Returns the writes of a revert: the keys, the earlier objects, and then the deletion of created
 * objects, which the earlier ones no longer name.
 */
export function revertWrites(plan: RevertPlan): WritePlan {
  const { source, lostLeases, overwrites, takesLeased } = plan.options;
  const { restore, steps, deletion } = plan.objects;
  async function* batches(): AsyncGenerator<PlanBatch> {
    for await (const some of plan.steps()) {
      const writes = some
        .filter(({ kind }) => kind === 'write')
        .map(({ key, wanted, current }) => ({
          key,
          content: wanted && { value: wanted.value, lease: wanted.lease },
          notAfter: current?.modRevision ?? 0,
          isExact: true,
          isChecked: true,
          sides: { wanted, current },
        }));
      yield { writes, leftOut: leftOut(some) };
    }
  }
  return {
    dropsLostLeases: lostLeases === 'drop',
    leaseSeconds: lostLeases === 'grant' ? (id) => source.leaseSeconds(id) : undefined,
    takesLeased: overwrites || takesLeased,
    requireSound: () => requireSound(source),
    async write(writer) {
      await writer.keys(batches());
      await writer.tell(leftOut(steps));
      if (restore) await writer.objects({ source: source.name, plan: restore });
      if (deletion) await deleteObjects(deletion.objects, deletion, writer);
      writer.report.mayLackKeys = mayLackKeys(source);
    },
  };
}

function leftOut(steps: readonly RevertStep[]): KeyOutcome[] {
  return steps.flatMap(({ kind, key, reason }) =>
    kind === 'write' ? [] : [{ key, reason, result: kind === 'conflict' ? 'kept' : kind }],
  );
}
