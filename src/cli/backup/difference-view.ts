import { quoteGo } from '../../base/go-format.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { StatePlan } from '../../tools/write/state-plan.js';
import { isAsWanted, type StatePair } from '../../tools/write/state-steps.js';
import type { KeyOutcome, WriteReport } from '../../tools/write/write-report.js';
import { objectCount, reportObject } from '../kubernetes/restore-report.js';
import { JsonObject } from '../output/go-json.js';
import { leaseId } from '../output/go-text.js';
import { objectListeners } from '../write/restore-views.js';
import {
  keyCount,
  outcomeLine,
  type PlanView,
  runWrite,
  type Summary,
} from '../write/write-keys.js';
import type { WriteTarget } from '../write/write-target.js';

/*
 * How `backup restore --to CLUSTER` shows the restore of a range: first each key that differs between
 * the backup and the cluster, and then the result.
 */

/** The lines of this many keys are written together. */
const LINES_AT_ONCE = 500;

/** The character that begins the line of a key in the list of differences. */
const SIGNS = { added: '+', changed: '~', conflict: '!', created: '?', unchanged: '=' };

type Kind = keyof typeof SIGNS;
type Difference = Omit<StatePair, 'kind'> & { readonly kind: Kind };

/**
 * If the range has Kubernetes objects, they are written after the plain keys. The result for the
 * plain keys is then printed in between, and the final report covers the objects.
 */
export function differenceView(state: StatePlan, target: WriteTarget): PlanView {
  const { isDryRun, isJson, write } = target;
  const summary = { added: 0, changed: 0, conflict: 0, created: 0, unchanged: 0 };
  const keysResult = (report: WriteReport): Summary =>
    isDryRun ? { lines: [], fields: { summary } } : resultOf(report);
  const listeners = objectListeners(target, true);
  let isFirstPlan = true;
  const run: PlanView['run'] = {
    ...listeners,
    lineOf: () => '',
    onOutcomes: (outcomes) => write(outcomes.map((each) => lineOf(each, isJson)).join('')),
    async beforeObjects(planned, soFar) {
      const { lines, fields } = keysResult(soFar);
      if (isFirstPlan) {
        for (const line of isJson ? [JSON.stringify(fields)] : lines) await write(`${line}\n`);
      }
      isFirstPlan = false;
      await listeners.beforeObjects?.(planned, soFar);
    },
  };
  return {
    isAlwaysShown: true,
    async show(plan) {
      await showDifferences(state, summary, target);
      return isDryRun ? runWrite(plan, { ...target, ...run }) : undefined;
    },
    run,
    summary(report) {
      if (report.objects.length === 0) return keysResult(report);
      const lines = [
        `${objectCount(report.writtenObjects)} ${isDryRun ? 'would be ' : ''}restored`,
      ];
      return { lines, fields: { kubernetes: report.objects.map(reportObject) } };
    },
  };
}

/** Prints a line for each key that differs, and a summary, and counts the keys of each kind. */
async function showDifferences(
  state: StatePlan,
  counts: Record<Kind, number>,
  target: WriteTarget,
): Promise<void> {
  const { isJson, isDryRun, write } = target;
  const lines: string[] = [];
  for await (const pair of state.pairs()) {
    const kind = await kindOf(pair, target);
    counts[kind]++;
    if (kind === 'unchanged') continue;
    lines.push(`${(isJson ? differenceJson : differenceText)({ ...pair, kind })}\n`);
    if (lines.length === LINES_AT_ONCE) await write(lines.splice(0).join(''));
  }
  const { added, changed, conflict, created, unchanged } = counts;
  const text = `${added} added, ${changed} changed, ${conflict} conflicts, ${unchanged} unchanged, ${created} created since the backup`;
  if (!isJson || !isDryRun) lines.push(`${isJson ? JSON.stringify({ summary: counts }) : text}\n`);
  await write(lines.join(''));
}

async function kindOf(pair: StatePair, target: WriteTarget): Promise<Kind> {
  const { lostLeases, cluster, overwrites } = target;
  const dropsLease = async (id: bigint): Promise<boolean> =>
    lostLeases === 'drop' && (await cluster.leaseSeconds(id)) === undefined;
  if (await isAsWanted(pair, { dropsLease })) return 'unchanged';
  if (pair.kind === 'changed') return overwrites ? 'changed' : 'conflict';
  return pair.before ? 'added' : 'created';
}

/**
 * Returns the line for a key that was not restored, with the reason. Returns nothing for a key that
 * was restored, or for a conflict, which {@link showDifferences} has already printed.
 */
function lineOf({ key, result, reason }: KeyOutcome, isJson: boolean): string {
  if (reason === undefined || result === 'kept') return '';
  if (isJson) return `${JSON.stringify({ outcome: result, key: key.toString('base64') })}\n`;
  return outcomeLine({ key, result, reason });
}

function resultOf(report: WriteReport): Summary {
  const { grantedLeases } = report;
  const result = {
    written: report.count('written'),
    changedMeanwhile: report.count('newer'),
    endedLease: report.count('no-lease'),
    ...(grantedLeases !== undefined && { granted_leases: grantedLeases }),
  };
  const leases = grantedLeases ? `leases granted: ${grantedLeases}\n` : '';
  return {
    lines: [`${leases}${keyCount(result.written)} put back or deleted`],
    fields: { result },
  };
}

function differenceText({ kind, key, before: stored, after: current }: Difference): string {
  const texts = [stored, current].flatMap((keyValue) => (keyValue ? [factsOf(keyValue)] : []));
  return `${SIGNS[kind]} ${quoteGo(key)} (${kind}: ${texts.join(' instead of ')})`;
}

function factsOf({ modRevision, value, lease }: KeyValue): string {
  const attached = lease === 0n ? '' : `, lease ${leaseId(lease)}`;
  return `revision ${modRevision}, ${value.length} bytes${attached}`;
}

function differenceJson({ kind, key, before: stored, after: current }: Difference): string {
  const json = new JsonObject()
    .requiredString('kind', kind)
    .raw('key', `"${key.toString('base64')}"`);
  if (stored !== undefined) json.raw('backup', factsJson(stored));
  if (current !== undefined) json.raw('cluster', factsJson(current));
  return json.toString();
}

function factsJson({ modRevision, lease, value }: KeyValue): string {
  return new JsonObject()
    .requiredNumber('mod_revision', modRevision)
    .number('lease', lease)
    .requiredNumber('bytes', value.length)
    .toString();
}
