import type { PlanBatch, WritePlan } from './apply-plan.js';
import { deleteObjects } from './object-writes.js';
import type { RevertPlan, RevertStep } from './revert-plan.js';
import type { KeyOutcome } from './write-report.js';

/**
 * Turns the plan of a revert into the writes that `apply-plan.ts` carries out. Plain keys come
 * first, then the Kubernetes objects that return to an earlier version. The objects that the chosen
 * changes have created are deleted last, when the restored objects no longer refer to them.
 */
export function revertWrites(plan: RevertPlan): WritePlan {
  const { source } = plan.options;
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
    source,
    shortfalls: plan.shortfalls,
    async write(writer) {
      await writer.keys(batches());
      await writer.record(leftOut(steps));
      if (restore) await writer.objects({ source: source.name, plan: restore });
      if (deletion) await deleteObjects(deletion.objects, deletion, writer);
    },
  };
}

/** Returns the outcomes of the steps that write nothing, for the report. */
function leftOut(steps: readonly RevertStep[]): KeyOutcome[] {
  return steps.flatMap(({ kind, key, reason }) =>
    kind === 'write' ? [] : [{ key, reason, result: kind === 'conflict' ? 'kept' : kind }],
  );
}
