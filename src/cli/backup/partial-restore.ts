import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import { requireSound } from '../../tools/sources/completeness.js';
import type { Source, SourceOptions } from '../../tools/sources/open/open-source.js';
import { olderBackups } from '../../tools/sources/open/stored-history.js';
import { prefixRange } from '../../tools/sources/source.js';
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
import { requireWritten } from '../write/write-exit.js';
import { keyCount, outcomeLine, printReport, runWrite, type Summary } from '../write/write-keys.js';
import { type WriteTarget, writeTarget } from '../write/write-target.js';
import type { BackupRestoreFlags } from './restore-flags.js';
import { selectionToPutBack } from './restore-flags.js';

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
  const { client, cluster, callOptions, isDryRun, isJson, write } = target;
  const name = snapshot.isChosen ? `the backup ${snapshot.manifest?.name}` : source.name;
  await withProgress(
    terminal,
    isJson ? 'json' : 'simple',
    'reading the backup',
    async (onProgress) => {
      const backup = await source.keys({
        name: selection ? name : 'the backup',
        scope: range,
        onProgress,
        // Unpacking has compared the file with the hash in its manifest.
        checksHash: snapshot.manifest === undefined,
      });
      if (selection !== undefined) {
        const olderSources = olderBackups(source.name, sourceOptions);
        const state = { source: backup, revision: sourceOptions.state?.revision };
        return restoreSelection({ ...state, selection, olderSources, requireSound }, target);
      }
      const { header } = await client.kv.range({ key: range.key, countOnly: true }, callOptions());
      const grantsLeases = carriesLeases(options, header?.clusterId ?? 0n);
      const plan = await planKeyRestore({
        from: { source: backup, revision: (await backup.revisions()).current },
        into: cluster,
        range,
        replaces: flags.overwrite ? 'all' : 'older',
        deletesCreated: flags['delete-created'],
        lostLeases: grantsLeases ? 'grant' : flags['without-leases'] ? 'drop' : 'skip',
        keepsLeasedObjects: flags['with-leases'] || flags['without-leases'],
        objects: objectOptions(target),
        decoding: target.decoding,
      });
      const summary = await showPlan(plan, target);
      await requireSound(backup);
      // The result for the keys comes before the objects, and the last line has the common fields.
      const keysResult = (report: WriteReport) =>
        isDryRun ? { lines: [], fields: { summary } } : resultOf(report);
      const listeners = objectListeners(target, true);
      const report = await runWrite(plan, {
        ...target,
        ...listeners,
        lineOf: () => '',
        onOutcomes: (outcomes) =>
          write(outcomes.map((each) => lineOf(each, isJson, grantsLeases)).join('')),
        async beforeObjects(planned, soFar) {
          const { lines, fields } = keysResult(soFar);
          if (soFar.objects.length === 0)
            for (const line of isJson ? [JSON.stringify(fields)] : lines) await write(`${line}\n`);
          await listeners.beforeObjects?.(planned, soFar);
        },
      });
      const kubernetes = objectsJson(report);
      const lines = [
        `${objectCount(report.writtenObjects)} ${isDryRun ? 'would be ' : ''}restored`,
      ];
      await printReport(
        report,
        kubernetes ? { lines, fields: { kubernetes } } : keysResult(report),
        target,
      );
      // The leases are read only while keys are written.
      await requireSound(backup);
      await requireWritten(report, 'restore');
    },
  );
}

/**
 * A lease that the backup's own cluster lacks has ended, and its keys with it. Another cluster has
 * never had the lease. Proxies may leave the cluster id out.
 */
function carriesLeases({ snapshot, flags, given }: PutBackOptions, clusterId: bigint): boolean {
  if (given.has('with-leases') || flags['without-leases']) return flags['with-leases'];
  const { manifest } = snapshot;
  if (manifest === undefined || clusterId === 0n) return false;
  return manifest.clusterId.padStart(16, '0') !== clusterId.toString(16).padStart(16, '0');
}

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

/** Names a key that is not as wanted, except a conflict, which the plan has shown. */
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
