import { setTimeout as sleep } from 'node:timers/promises';
import { formatGoDuration } from '../../base/go-format.js';
import { plainJson } from '../../base/plain-value.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { ObjectWriter } from '../../tools/kubernetes/objects/object-writer.js';
import type { RegistryWrites } from '../../tools/kubernetes/objects/registry-writes.js';
import {
  isComplete,
  type ObjectRestoreOptions,
  planRange,
  planSelection,
  type SelectedRestore,
  type SourcedPlan,
} from '../../tools/kubernetes/objects/restore-objects.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { callFailure, type Session } from '../frame/connection/session.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import type { ObjectRestoreFlags } from './restore-flags.js';
import {
  incompleteHint,
  namespacesWarning,
  objectCount,
  planText,
  type RestoreReport,
  reportObject,
  resultText,
} from './restore-report.js';

/** The cluster that gets the objects, and the command that restores them. */
export interface RestoreTarget {
  readonly cluster: KeySource;
  readonly client: Client;
  readonly session: Session;
  readonly flags: ObjectRestoreFlags;
  readonly decoding: DecodeOptions;
  readonly terminal: Terminal;
  readonly isJson: boolean;
  readonly write: (text: string) => Promise<void>;
}

/**
 * Shows the plan for a selection and, unless `--dry-run` is set, carries it out.
 * @throws CommandFailure, also if the restore is incomplete
 */
export async function restoreSelection(
  request: SelectedRestore,
  target: RestoreTarget,
): Promise<void> {
  const { isJson, flags } = target;
  const planned = await planSelection(request, optionsOf(target), target.decoding);
  if (planned.hiddenCount > 0) {
    target.terminal.error(
      `Warning: the selected objects may own deleted objects that are encrypted (${planned.hiddenCount}); --encryption-provider-config shows their owners\n`,
    );
  }
  const report = await carryOut(planned, target);
  const checked = `restored, and still there after ${formatGoDuration(flags.settle * 1e6)}`;
  const count = restoredCount([report]);
  const done = flags['dry-run'] ? 'would be restored' : count === 0 ? 'restored' : checked;
  await target.write(
    `${isJson ? plainJson(reportObject(report)) : `${objectCount(count)} ${done}`}\n`,
  );
  requireComplete([report]);
}

/**
 * Restores the objects that the plan for a range of keys has left out. Prints only as text.
 * @throws CommandFailure
 */
export async function restoreTaken(
  writes: RegistryWrites,
  range: SourceRange,
  target: RestoreTarget,
): Promise<RestoreReport[]> {
  const reports: RestoreReport[] = [];
  for await (const planned of planRange(writes, range, optionsOf(target))) {
    target.terminal.error(namespacesWarning(planned.plan));
    reports.push(await carryOut(planned, target));
  }
  return reports;
}

/** Returns the number of objects that were restored, or that a dry run would restore. */
export function restoredCount(reports: readonly RestoreReport[]): number {
  const counts = reports.map(({ plan, result }) => result?.restored.length ?? plan.writes.size);
  return counts.reduce((sum, count) => sum + count, 0);
}

/** Returns the reports as a JSON array, or undefined if there are none. */
export function reportsJson(reports: readonly RestoreReport[]): string | undefined {
  return reports.length === 0 ? undefined : plainJson(reports.map(reportObject));
}

/** @throws CommandFailure if a restore, other than a dry run, is incomplete */
export function requireComplete(reports: readonly RestoreReport[]): void {
  const incomplete = reports.filter(({ plan, result }) => result && !isComplete(plan, result));
  if (incomplete.length === 0) return;
  const hint = incompleteHint(incomplete.map(({ plan }) => plan));
  throw new CommandFailure(ExitCode.Incomplete, 'the restore is incomplete', { hint });
}

function optionsOf({ cluster, flags }: RestoreTarget): ObjectRestoreOptions {
  return {
    cluster,
    nowMillis: nodeClock.wallMillis(),
    overwrites: flags.overwrite,
    addsDependencies: flags['with-dependencies'],
  };
}

async function carryOut(
  { source, plan }: SourcedPlan,
  { client, session, flags, isJson, write }: RestoreTarget,
): Promise<RestoreReport> {
  if (!isJson) await write(planText(source, plan, flags['dry-run']));
  if (flags['dry-run']) return { source, plan, result: undefined };
  const writer = new ObjectWriter(plan, {
    kv: client.kv,
    callOptions: () => session.deadline(),
    wallMillis: () => nodeClock.wallMillis(),
    pause: () => sleep(flags.settle),
  });
  const result = await writer.run().catch((error: unknown) => {
    if (!(error instanceof RpcError) || writer.writtenCount === 0) throw error;
    const { exitCode, message, cause, hint } = callFailure(error);
    const done = `${objectCount(writer.writtenCount)} written before; repeat the command to go on`;
    const hints = hint === undefined ? done : `${hint}\n${done}`;
    throw new CommandFailure(exitCode, message, { cause, hint: hints });
  });
  if (!isJson) await write(resultText(result));
  return { source, plan, result };
}
