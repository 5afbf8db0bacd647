import { requireSound } from '../sources/source-damage.js';
import type { PlanBatch, WritePlan } from './apply-plan.js';
import { isSameObjectContent, type RevertPlan, type RevertStep } from './revert-plan.js';
import type { KeyOutcome } from './write-report.js';

/**
 * Returns the writes of a revert: the keys, the earlier objects, and then the deletion of created
 * objects, which the earlier ones no longer name.
 */
export function revertWrites(plan: RevertPlan): WritePlan {
  const { source, lostLeases, overwrites, takesLeased, decoding } = plan.options;
  const { restore, steps } = plan.objects;
  async function* batches(): AsyncGenerator<PlanBatch> {
    for await (const some of plan.steps()) {
      const writes = some
        .filter(({ kind }) => kind === 'write')
        .map(({ key, wanted, current }) => ({
          key,
          content: wanted && { value: wanted.value, lease: wanted.lease },
          notAfter: current?.modRevision ?? 0,
          isExact: true,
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
      // Kubernetes needs a revision of its own for each object of a resource.
      for (const { kind, key, wanted, current } of steps) {
        if (kind !== 'write' || wanted || !current) continue;
        // The object's status may have changed since the plan was made.
        const now = await writer.read(key);
        const { modRevision } = now && isSameObjectContent(current, now, decoding) ? now : current;
        await writer.keys([{ writes: [{ key, content: undefined, notAfter: modRevision }] }]);
      }
      writer.report.mayLackKeys = Boolean(source.missing?.length);
    },
  };
}

function leftOut(steps: readonly RevertStep[]): KeyOutcome[] {
  return steps.flatMap(({ kind, key, reason }) =>
    kind === 'write' ? [] : [{ key, reason, result: kind === 'conflict' ? 'kept' : kind }],
  );
}
