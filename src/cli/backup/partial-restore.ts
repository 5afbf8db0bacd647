import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import { prefixRange } from '../../tools/sources/source.js';
import { requireSound } from '../../tools/sources/source-damage.js';
import type { ApplyResult, KeyOutcome } from '../../tools/write/apply-plan.js';
import {
  type KeyKind,
  type KeyPlan,
  type PlannedKey,
  planKeyRestore,
} from '../../tools/write/restore-plan.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Session } from '../frame/connection/session.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import {
  reportsJson,
  requireComplete,
  restoredCount,
  restoreTaken,
} from '../kubernetes/restore-objects.js';
import { objectCount } from '../kubernetes/restore-report.js';
import { JsonObject } from '../output/go-json.js';
import { leaseId } from '../output/go-text.js';
import type { Progress } from '../reading.js';
import { REASONS, reasonLine, requireWritten, writeKeys } from '../write/write-keys.js';
import type { BackupRestoreFlags } from './restore-flags.js';

const SIGNS: Readonly<Record<KeyKind, string>> = {
  added: '+',
  changed: '~',
  conflict: '!',
  created: '?',
  unchanged: '=',
};

export interface PutBackOptions {
  readonly snapshot: RecoveredSnapshot;
  readonly flags: BackupRestoreFlags;
  /** The names of the flags on the command line. */
  readonly given: ReadonlySet<string>;
  readonly session: Session;
  /** The source of the snapshot. */
  readonly source: Source;
  readonly decoding: DecodeOptions;
  readonly terminal: Terminal;
  readonly isJson: boolean;
  readonly write: (text: string) => Promise<void>;
  readonly reading: <T>(label: string, work: (onProgress?: Progress) => Promise<T>) => Promise<T>;
}

/**
 * Shows how the keys with a prefix differ between a backup and a cluster, and then restores those
 * keys, unless `--dry-run` is set.
 * @throws CommandFailure for errors, including keys that were not restored
 */
export async function putBackKeys(options: PutBackOptions): Promise<void> {
  const { snapshot, flags, session, source, reading } = options;
  const range = prefixRange(argumentBytes(flags.prefix));
  const client = await session.client(flags.into.split(','));
  const callOptions = () => session.deadline();
  const cluster = new ClusterSource({ client, name: flags.into, callOptions, scope: range });
  await reading('reading the backup', async (onProgress) => {
    const backup = await source.keys({
      name: 'the backup',
      scope: range,
      onProgress,
      // Unpacking has compared the file with the hash in its manifest.
      checksHash: snapshot.manifest === undefined,
    });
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
      decoding: options.decoding,
    });
    await showPlan(plan, options);
    await requireSound(backup);
    const isDryRun = flags['dry-run'];
    const onOutcomes = outcomeLister(options, grantsLeases);
    const result = await writeKeys(plan, { ...options, client, isDryRun, onOutcomes });
    if (!isDryRun) await options.write(options.isJson ? resultJson(result) : resultText(result));
    const reports = await restoreTaken(plan.objects, range, { ...options, cluster, client });
    if (reports.length > 0) {
      const text = `${objectCount(restoredCount(reports))} ${isDryRun ? 'would be ' : ''}restored\n`;
      await options.write(options.isJson ? `{"kubernetes":${reportsJson(reports)}}\n` : text);
    }
    // The leases are read only while keys are written.
    await requireSound(backup);
    if (isDryRun) return;
    requireWritten(result);
    requireComplete(reports);
    const { kept, newer, 'no-lease': endedLease } = result.counts;
    if (kept + newer + endedLease === 0) return;
    const hint = kept === 0 ? {} : { hint: '--overwrite replaces the conflicting keys, too' };
    const message = `${kept + newer + endedLease} keys were not put back`;
    throw new CommandFailure(ExitCode.Error, message, hint);
  });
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

async function showPlan(plan: KeyPlan, { isJson, write }: PutBackOptions): Promise<void> {
  const counts = { added: 0, changed: 0, conflict: 0, created: 0, unchanged: 0 };
  const lineOf = isJson ? differenceJson : differenceText;
  for await (const keys of plan.keys()) {
    for (const { kind } of keys) counts[kind]++;
    const shown = keys.filter(({ kind }) => kind !== 'unchanged');
    if (shown.length > 0) await write(`${shown.map(lineOf).join('\n')}\n`);
  }
  const { added, changed, conflict, created, unchanged } = counts;
  await write(
    isJson
      ? `${JSON.stringify({ summary: counts })}\n`
      : `${added} added, ${changed} changed, ${conflict} conflicts, ${unchanged} unchanged, ${created} created since the backup\n`,
  );
}

/** Lists the keys that are not as wanted, except the conflicts, which the plan has shown. */
function outcomeLister({ isJson, write }: PutBackOptions, grantsLeases: boolean) {
  const { kept: _shown, ...reasons } = REASONS;
  if (!grantsLeases) reasons['no-lease'] += ' or is unknown here (see --with-leases)';
  const jsonOf = ({ key, result }: KeyOutcome): string =>
    `${JSON.stringify({ outcome: result, key: key.toString('base64') })}\n`;
  return async (outcomes: readonly KeyOutcome[]): Promise<void> => {
    const listed = outcomes.filter(({ result }) => result in reasons);
    const lines = listed.map((each) => (isJson ? jsonOf(each) : reasonLine(each, reasons)));
    if (lines.length > 0) await write(lines.join(''));
  };
}

function resultText({ counts: { written }, grantedLeases }: ApplyResult): string {
  const leases = grantedLeases ? `leases granted: ${grantedLeases}\n` : '';
  return `${leases}${written} ${written === 1 ? 'key' : 'keys'} put back or deleted\n`;
}

function resultJson({ counts, grantedLeases }: ApplyResult): string {
  const { written, newer, 'no-lease': endedLease } = counts;
  const result = { written, changedMeanwhile: newer, endedLease, granted_leases: grantedLeases };
  return `${JSON.stringify({ result })}\n`;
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
