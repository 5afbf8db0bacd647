import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';
import type { WriteResult } from '../../client/bulk-write.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import {
  type DifferenceKind,
  type KeyDifference,
  keyDifferences,
} from '../../tools/backup/partial/key-differences.js';
import { isRestored, restoreKeys } from '../../tools/backup/partial/restore-keys.js';
import type { RecoveredSnapshot } from '../../tools/backup/restore/recovered-snapshot.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import { RegistryWrites } from '../../tools/kubernetes/restore/registry-writes.js';
import type { Source } from '../../tools/open/open-source.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import { LeaseCopies } from '../../tools/sources/lease-copies.js';
import { prefixRange } from '../../tools/sources/source.js';
import type { Session } from '../connection/session.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { requireSound } from '../files/source-damage.js';
import {
  otherWrites,
  reportsJson,
  requireComplete,
  restoredCount,
  restoreTaken,
} from '../kubernetes/restore-objects.js';
import { objectCount } from '../kubernetes/restore-report.js';
import { JsonObject } from '../printers/go-json.js';
import type { Progress } from '../reading.js';
import type { Terminal } from '../terminal/terminal.js';
import type { BackupRestoreFlags } from './restore-flags.js';

/** Number of lines that are written together. */
const BATCH_LINES = 500;

const SIGNS: Readonly<Record<DifferenceKind, string>> = {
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
    const { header } = await client.kv.range({ ...range, countOnly: true }, callOptions());
    const shownRevision = header?.revision ?? 0;
    const { current, compacted } = await backup.revisions();
    const stored = { source: backup, revision: current, compacted };
    const differences = () =>
      keyDifferences(stored, { source: cluster, revision: shownRevision }, range);
    const refused = await showDifferences(differences(), options);
    await requireSound(backup);
    if (flags['dry-run']) return;
    const leases = carriesLeases(options, header?.clusterId ?? 0n)
      ? new LeaseCopies(backup, { lease: client.lease, callOptions })
      : undefined;
    // A cluster without namespaces has no controllers at work, and gets an exact copy.
    const objects = new RegistryWrites({
      past: stored,
      witness: { source: cluster, revision: shownRevision },
      options: options.decoding,
      keepsLeased: flags['with-leases'] || flags['without-leases'],
    });
    const failed = await writeKeys(differences(), options, leases, {
      filter: (writes) => otherWrites(objects, writes),
      kv: client.kv,
      lease: client.lease,
      supplyLease: leases?.supply,
      callOptions,
      dropsLostLeases: flags['without-leases'],
      overwrites: flags.overwrite,
      deletesCreated: flags['delete-created'],
      shownRevision,
    });
    const reports = await restoreTaken(objects, range, { ...options, cluster, client });
    if (reports.length > 0) {
      const text = `${objectCount(restoredCount(reports))} restored\n`;
      await options.write(options.isJson ? `{"kubernetes":${reportsJson(reports)}}\n` : text);
    }
    // The leases are read only while keys are written.
    await requireSound(backup);
    requireComplete(reports);
    if (refused + failed === 0) return;
    const hint = refused === 0 ? {} : { hint: '--overwrite replaces the conflicting keys, too' };
    const message = `${refused + failed} keys were not put back`;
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

/** Prints the differences. Returns the number of conflicting keys that will not be restored. */
async function showDifferences(
  differences: AsyncIterable<KeyDifference>,
  { flags, isJson, write }: PutBackOptions,
): Promise<number> {
  const counts = { added: 0, changed: 0, conflict: 0, created: 0, unchanged: 0 };
  const rules = { overwrites: flags.overwrite, deletesCreated: flags['delete-created'] };
  let refused = 0;
  let lines: string[] = [];
  for await (const difference of differences) {
    counts[difference.kind]++;
    if (difference.kind === 'conflict' && !isRestored(difference, rules)) refused++;
    if (difference.kind === 'unchanged') continue;
    lines.push(isJson ? differenceJson(difference) : differenceText(difference));
    if (lines.length < BATCH_LINES) continue;
    await write(`${lines.join('\n')}\n`);
    lines = [];
  }
  const { added, changed, conflict, created, unchanged } = counts;
  lines.push(
    isJson
      ? JSON.stringify({ summary: counts })
      : `${added} added, ${changed} changed, ${conflict} conflicts, ${unchanged} unchanged, ${created} created since the backup`,
  );
  await write(`${lines.join('\n')}\n`);
  return refused;
}

/** Returns the number of keys that could not be written. */
async function writeKeys(
  differences: AsyncIterable<KeyDifference>,
  { isJson, write }: PutBackOptions,
  leases: LeaseCopies | undefined,
  options: Parameters<typeof restoreKeys>[1],
): Promise<number> {
  const counts: Record<WriteResult, number> = { written: 0, unchanged: 0, newer: 0, 'no-lease': 0 };
  const lost = leases ? 'has ended' : 'has ended or is unknown here (see --with-leases)';
  for await (const outcomes of restoreKeys(differences, options)) {
    const lines: string[] = [];
    for (const { write: written, result } of outcomes) {
      counts[result]++;
      const key = quoteGo(written.key);
      if (isJson) continue;
      if (result === 'newer') lines.push(`! ${key} was changed meanwhile`);
      if (result === 'no-lease') lines.push(`! ${key} had a lease that ${lost}`);
    }
    if (lines.length > 0) await write(`${lines.join('\n')}\n`);
  }
  const { written, newer, 'no-lease': endedLease } = counts;
  const result = { written, changedMeanwhile: newer, endedLease, granted_leases: leases?.granted };
  if (!isJson && leases?.granted) await write(`leases granted: ${leases.granted}\n`);
  await write(
    isJson
      ? `${JSON.stringify({ result })}\n`
      : `${written} ${written === 1 ? 'key' : 'keys'} put back or deleted\n`,
  );
  return newer + endedLease;
}

function differenceText({ kind, key, stored, current }: KeyDifference): string {
  const texts = [stored, current].flatMap((keyValue) => (keyValue ? [factsOf(keyValue)] : []));
  return `${SIGNS[kind]} ${quoteGo(key)} (${kind}: ${texts.join(' instead of ')})`;
}

function factsOf({ modRevision, value }: KeyValue): string {
  return `revision ${modRevision}, ${value.length} bytes`;
}

function differenceJson({ kind, key, stored, current }: KeyDifference): string {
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
