import { setTimeout as sleep } from 'node:timers/promises';
import { formatGoDuration } from '../../base/go-format.js';
import { plainJson } from '../../base/plain-value.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { GuardedWrite } from '../../client/bulk-write.js';
import type { Client } from '../../client/client.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import type { Selection } from '../../tools/kubernetes/object-selector.js';
import { StateNotFoundError } from '../../tools/kubernetes/restore/last-deletions.js';
import { RestoreTooLargeError } from '../../tools/kubernetes/restore/object-set.js';
import { ObjectWriter } from '../../tools/kubernetes/restore/object-writer.js';
import {
  type PastObjects,
  pastObjectsOfRange,
  selectedPastObjects,
} from '../../tools/kubernetes/restore/past-objects.js';
import { Registry } from '../../tools/kubernetes/restore/registry.js';
import type { RegistryWrites } from '../../tools/kubernetes/restore/registry-writes.js';
import { planRestore, type RestorePlan } from '../../tools/kubernetes/restore/restore-plan.js';
import { boundsOf, isWithin } from '../../tools/sources/range-bounds.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import { callFailure, type Session } from '../connection/session.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import type { ObjectRestoreFlags } from './restore-flags.js';
import {
  incompleteHint,
  isComplete,
  namespacesWarning,
  objectCount,
  planText,
  type RestoreReport,
  reportObject,
  resultText,
} from './restore-report.js';
import { findSelectedKeys, requireKnownKinds } from './selection-flags.js';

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

export interface SelectedRestore {
  readonly selection: Selection;
  /** May be the cluster itself. */
  readonly source: KeySource;
  /** The revision that the user chose. */
  readonly revision: number | undefined;
  /** Where to look if `source` is from after the deletion, newest first. */
  readonly olderSources: AsyncIterable<KeySource> | readonly KeySource[];
  /** Throws if what was read from a source may be wrong. */
  readonly requireSound: (source: KeySource) => Promise<void>;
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
  const { source, plan } = await planFromAnySource(request, target).catch((error: unknown) => {
    throw limitFailure(error);
  });
  const report = await carryOut(source, plan, target);
  const checked = `restored, and still there after ${formatGoDuration(flags.settle * 1e6)}`;
  const count = report.result?.restored.length ?? plan.writes.size;
  const done = flags['dry-run'] ? 'would be restored' : count === 0 ? 'restored' : checked;
  await target.write(
    `${isJson ? plainJson(reportObject(report)) : `${objectCount(count)} ${done}`}\n`,
  );
  requireComplete([report]);
}

/** Yields the writes of a range of keys that are not those of Kubernetes objects. */
export async function* otherWrites(
  objects: RegistryWrites,
  writes: AsyncIterable<readonly GuardedWrite[]>,
): AsyncGenerator<GuardedWrite[]> {
  try {
    yield* objects.others(writes);
  } catch (error) {
    throw limitFailure(error);
  }
}

/**
 * Restores the objects that {@link otherWrites} has kept back. Prints only as text.
 * @throws CommandFailure
 */
export async function restoreTaken(
  { taken }: RegistryWrites,
  range: SourceRange,
  target: RestoreTarget,
): Promise<RestoreReport[]> {
  const reports: RestoreReport[] = [];
  const bounds = boundsOf(range);
  const isInRange = (key: Buffer): boolean => isWithin(key.toString('latin1'), bounds);
  for (const [past, objects] of taken) {
    const now = new Registry(target.cluster, past.prefix, past.options);
    const plan = await pastObjectsOfRange({ past, now }, objects, isInRange)
      .then((found) => planOf(found, past, now, target.flags, false))
      .catch((error: unknown) => {
        throw limitFailure(error);
      });
    target.terminal.error(namespacesWarning(plan));
    reports.push(await carryOut(past.source.name, plan, target));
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
  const incomplete = reports.filter((report) => report.result && !isComplete(report));
  if (incomplete.length === 0) return;
  const hint = incompleteHint(incomplete.map(({ plan }) => plan));
  throw new CommandFailure(ExitCode.Incomplete, 'the restore is incomplete', { hint });
}

interface SourcedPlan {
  readonly source: string;
  readonly plan: RestorePlan;
}

async function planFromAnySource(
  request: SelectedRestore,
  target: RestoreTarget,
): Promise<SourcedPlan> {
  const first = await planFrom(request.source, request, target);
  if (!(first instanceof StateNotFoundError)) return first;
  for await (const older of request.olderSources) {
    const planned = await planFrom(older, request, target);
    if (!(planned instanceof StateNotFoundError)) return planned;
  }
  const lines = [
    request.source === target.cluster
      ? '--rev takes a revision at which the objects existed, and --from a backup that has them'
      : 'name an older backup; "etcdkit history --from" with the same selection shows when the objects existed',
  ];
  if (request.revision === undefined && request.selection.names.length === 0) {
    lines.push('--name selects an object that was deleted without its namespace');
  }
  const hint = lines.join('\n');
  throw new CommandFailure(ExitCode.Error, first.message, { cause: first, hint });
}

async function planFrom(
  source: KeySource,
  { selection, revision, requireSound }: SelectedRestore,
  { cluster, decoding: options, flags, terminal }: RestoreTarget,
): Promise<SourcedPlan | StateNotFoundError> {
  const keys = await findSelectedKeys([{ source, revision }], selection, options);
  const past = new Registry(source, keys.selector.prefix, options);
  const now = new Registry(cluster, past.prefix, options);
  let found: PastObjects;
  try {
    found = await selectedPastObjects({ past, now, selection, revision });
  } catch (error) {
    if (!(error instanceof StateNotFoundError)) throw error;
    await requireSound(source);
    if (revision !== undefined) requireKnownKinds(keys);
    return error;
  }
  // A kind may have lost its definition with the deletion, so ask the states that were chosen.
  if (keys.unknownKinds.length > 0) {
    const revisions = new Set(found.objects.all().map((object) => object.revision));
    const states = [...revisions].map((chosen) => ({ source, revision: chosen }));
    requireKnownKinds(await findSelectedKeys(states, selection, options));
  }
  const isWhole = selection.kinds.length + selection.names.length === 0;
  const plan = await planOf(found, past, now, flags, isWhole);
  await requireSound(source);
  if (found.hiddenCount > 0) {
    terminal.error(
      `Warning: the selected objects may own deleted objects that are encrypted (${found.hiddenCount}); --encryption-provider-config shows their owners\n`,
    );
  }
  return { source: source.name, plan };
}

function planOf(
  found: PastObjects,
  past: Registry,
  now: Registry,
  flags: ObjectRestoreFlags,
  skipsReplaced: boolean,
): Promise<RestorePlan> {
  return planRestore(found, {
    past,
    now,
    nowMillis: nodeClock.wallMillis(),
    overwrites: flags.overwrite,
    addsDependencies: flags['with-dependencies'],
    skipsReplaced,
  });
}

async function carryOut(
  source: string,
  plan: RestorePlan,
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

function limitFailure(error: unknown): unknown {
  if (!(error instanceof RestoreTooLargeError)) return error;
  const hint = 'restore in parts, with --namespace or --kind';
  return new CommandFailure(ExitCode.Error, error.message, { cause: error, hint });
}
