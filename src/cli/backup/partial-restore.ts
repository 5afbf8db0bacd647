import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';
import { isLatest } from '../../base/recovery-target.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import { requireSound } from '../../tools/sources/completeness.js';
import type { Source, SourceOptions } from '../../tools/sources/open/open-source.js';
import { withSource } from '../../tools/sources/open/open-source.js';
import { prefixRange, type SourceRange } from '../../tools/sources/source.js';
import {
  type KeyKind,
  type KeyPlan,
  type PlannedKey,
  planKeyRestore,
} from '../../tools/write/key-restore-plan.js';
import type { KeyOutcome, WriteReport } from '../../tools/write/write-report.js';
import type { Session } from '../frame/connection/session.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { objectCount } from '../kubernetes/restore-report.js';
import { selectionScope } from '../kubernetes/selection-flags.js';
import { JsonObject } from '../output/go-json.js';
import { leaseId } from '../output/go-text.js';
import { withProgress } from '../reading.js';
import {
  objectListeners,
  objectOptions,
  objectsJson,
  restoreSelection,
} from '../write/restore-objects.js';
import { keyCount, outcomeLine, printReport, runWrite, type Summary } from '../write/write-keys.js';
import { type WriteTarget, writeTarget } from '../write/write-target.js';
import type { BackupRestoreFlags } from './restore-flags.js';
import { selectionToPutBack } from './restore-flags.js';

/*
 * `backup restore --to CLUSTER`: puts some keys of a backup back into a running cluster, instead of
 * creating a new one. `tools/write/key-restore-plan.ts` decides what is written. This file passes
 * the flags to it, and prints the differences and the result.
 */

/** The character that begins the line of a key in the list of differences. */
const SIGNS: Readonly<Record<KeyKind, string>> = {
  added: '+',
  changed: '~',
  conflict: '!',
  created: '?',
  unchanged: '=',
};

interface PutBackOptions {
  readonly snapshot: RecoveredSnapshot;
  readonly flags: BackupRestoreFlags;
  /** The names of the flags on the command line. */
  readonly given: ReadonlySet<string>;
  readonly session: Session;
  /** The source of the snapshot. */
  readonly source: Source;
  readonly terminal: Terminal;
  readonly sourceOptions: SourceOptions;
}

/**
 * Shows how the keys with a prefix differ between a backup and a cluster, and then restores those
 * keys, unless `--dry-run` is set. A selection of objects takes the place of the prefix.
 * @throws CommandFailure for errors, including keys that were not restored
 */
export async function putBackKeys(options: PutBackOptions): Promise<void> {
  const { snapshot, flags, session, source, terminal, sourceOptions } = options;
  const selection = selectionToPutBack(flags, options.given);
  const range = selection ? selectionScope(selection) : prefixRange(argumentBytes(flags.prefix));
  const target = await writeTarget(
    await session.at(flags.into, '--into'),
    options,
    terminal,
    range,
  );

  const name = snapshot.isChosen ? `the backup ${snapshot.manifest?.name}` : source.name;
  await withProgress(
    terminal,
    target.isJson ? 'json' : 'simple',
    'reading the backup',
    async (onProgress) => {
      const backup = await source.keys({
        name: selection ? name : 'the backup',
        scope: range,
        onProgress,
        // A backup with a manifest was compared with the SHA-256 in that manifest when it was
        // unpacked. Only a snapshot without one still needs its own hash checked.
        checksHash: snapshot.manifest === undefined,
      });
      if (selection === undefined) return putBackRange(backup, range, target, options);
      const { state = {} } = sourceOptions;
      const request = { source: backup, revision: state.revision, selection, requireSound };
      if (!snapshot.isChosen || !isLatest(state)) {
        await restoreSelection(request, target);
        return;
      }
      const store = { ...sourceOptions, location: source.name, readsChanges: true };
      await withSource(store, async (opened) =>
        restoreSelection({ ...request, history: await opened.keys({ scope: range }) }, target),
      );
    },
  );
}

/** Plans the restore of a range of keys, shows the plan, and carries it out. */
async function putBackRange(
  backup: Awaited<ReturnType<Source['keys']>>,
  range: SourceRange,
  target: WriteTarget,
  options: PutBackOptions,
): Promise<void> {
  const { flags } = options;
  const { client, cluster, callOptions } = target;
  const { header } = await client.kv.range({ key: range.key, countOnly: true }, callOptions());
  const lostLeases = lostLeaseHandling(options, header?.clusterId ?? 0n);
  const plan = await planKeyRestore({
    from: { source: backup, revision: (await backup.revisions()).current },
    into: cluster,
    range,
    replaces: flags.overwrite ? 'all' : 'older',
    deletesCreated: flags['delete-created'],
    lostLeases,
    keepsLeasedObjects: flags['with-leases'] || flags['without-leases'],
    objects: objectOptions(target),
    decoding: target.decoding,
  });
  const summary = await showPlan(plan, target);
  await requireSound(backup);
  const report = await writeAndReport(plan, summary, lostLeases === 'grant', target);
  report.requireComplete();
}

/**
 * Writes the keys of a plan, and prints what became of them. If the range has Kubernetes objects,
 * they are written after the plain keys. The result for the plain keys is then printed in between,
 * and the final report covers the objects.
 */
async function writeAndReport(
  plan: KeyPlan,
  summary: Record<KeyKind, number>,
  grantsLeases: boolean,
  target: WriteTarget,
): Promise<WriteReport> {
  const { isDryRun, isJson, write } = target;
  const keysResult = (report: WriteReport) =>
    isDryRun ? { lines: [], fields: { summary } } : resultOf(report);
  const listeners = objectListeners(target, true);
  let isFirstPlan = true;
  const report = await runWrite(plan, {
    ...target,
    ...listeners,
    lineOf: () => '',
    onOutcomes: (outcomes) =>
      write(outcomes.map((each) => lineOf(each, isJson, grantsLeases)).join('')),
    async beforeObjects(planned, soFar) {
      const { lines, fields } = keysResult(soFar);
      if (isFirstPlan) {
        for (const line of isJson ? [JSON.stringify(fields)] : lines) await write(`${line}\n`);
      }
      isFirstPlan = false;
      await listeners.beforeObjects?.(planned, soFar);
    },
  });
  const kubernetes = objectsJson(report);
  const lines = [`${objectCount(report.writtenObjects)} ${isDryRun ? 'would be ' : ''}restored`];
  const result = kubernetes ? { lines, fields: { kubernetes } } : keysResult(report);
  await printReport(report, result, target);
  return report;
}

/**
 * Says what becomes of a key whose lease the cluster does not have: the lease is granted, the key
 * is written without it (`drop`), or the key is skipped.
 *
 * Without a flag, that depends on where the backup is from. If the backup's own cluster lacks the
 * lease, the lease has ended, and its keys were meant to go with it. Another cluster has never had
 * the lease, so it is granted there.
 * @param clusterId the id of the running cluster; 0 if a proxy has left it out of its response
 */
function lostLeaseHandling(
  { snapshot: { manifest }, flags, given }: PutBackOptions,
  clusterId: bigint,
): 'grant' | 'drop' | 'skip' {
  if (flags['without-leases']) return 'drop';
  if (given.has('with-leases')) return flags['with-leases'] ? 'grant' : 'skip';
  if (manifest === undefined || clusterId === 0n) return 'skip';
  const isOwnCluster =
    manifest.clusterId.padStart(16, '0') === clusterId.toString(16).padStart(16, '0');
  return isOwnCluster ? 'skip' : 'grant';
}

/**
 * Prints a line for each key that differs, and a summary. Returns the number of keys of each kind.
 */
async function showPlan(
  plan: KeyPlan,
  { isJson, isDryRun, write }: WriteTarget,
): Promise<Record<KeyKind, number>> {
  const counts = { added: 0, changed: 0, conflict: 0, created: 0, unchanged: 0 };
  for await (const keys of plan.keys()) {
    for (const { kind } of keys) counts[kind]++;
    const shown = keys.filter(({ kind }) => kind !== 'unchanged');
    if (shown.length > 0)
      await write(`${shown.map(isJson ? differenceJson : differenceText).join('\n')}\n`);
  }
  const { added, changed, conflict, created, unchanged } = counts;
  const text = `${added} added, ${changed} changed, ${conflict} conflicts, ${unchanged} unchanged, ${created} created since the backup`;
  if (!isJson || !isDryRun) await write(`${isJson ? JSON.stringify({ summary: counts }) : text}\n`);
  return counts;
}

/**
 * Returns the line for a key that was not restored, with the reason. Returns nothing for a key that
 * was restored, or for a conflict, which {@link showPlan} has already printed.
 */
function lineOf(
  { key, result, reason }: KeyOutcome,
  isJson: boolean,
  grantsLeases: boolean,
): string {
  if (reason === undefined || result === 'kept') return '';
  if (isJson) return `${JSON.stringify({ outcome: result, key: key.toString('base64') })}\n`;
  const more =
    result === 'no-lease' && !grantsLeases ? ' or is unknown here (see --with-leases)' : '';
  return outcomeLine({ key, result, reason: reason + more });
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

function differenceText({ kind, key, stored, current }: PlannedKey): string {
  const texts = [stored, current].flatMap((keyValue) => (keyValue ? [factsOf(keyValue)] : []));
  return `${SIGNS[kind]} ${quoteGo(key)} (${kind}: ${texts.join(' instead of ')})`;
}

function factsOf({ modRevision, value, lease }: KeyValue): string {
  const attached = lease === 0n ? '' : `, lease ${leaseId(lease)}`;
  return `revision ${modRevision}, ${value.length} bytes${attached}`;
}

function differenceJson({ kind, key, stored, current }: PlannedKey): string {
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
