import { argumentBytes } from '../base/argument-bytes.js';
import type { Flags } from '../base/flags/declaration.js';
import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { readGoInteger } from '../base/go-numbers.js';
import { plainObject } from '../base/plain-value.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { sourceOptions } from '../cli/backup/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../cli/backup/source-flags.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { DeletionReport } from '../cli/history/deletion-report.js';
import type { ObjectHistory } from '../cli/history/object-history.js';
import { changeRecord, changeText } from '../cli/keys/change-text.js';
import { RECORD_FORMATS, type RecordFormat, recordText } from '../cli/keys/key-records.js';
import { SELECTION_FLAGS, selectionOf, selectionScope } from '../cli/kubernetes/selection-flags.js';
import { keyRange } from '../cli/kv/key-range.js';
import { isLatest } from '../tools/backup/recovery-target.js';
import type { DecodeOptions } from '../tools/kubernetes/decode-value.js';
import type { SourceOptions } from '../tools/open/open-source.js';
import { needsUnpacking, requireNoBackups } from '../tools/open/source-kind.js';
import type { HistorySources, SourcePart } from '../tools/open/stored-history.js';
import type { OriginalChange } from '../tools/sources/change-origins.js';
import type { KeyChange } from '../tools/sources/key-history.js';
import {
  type KeySource,
  keyAt,
  type SourceRange,
  type SourceRevisions,
} from '../tools/sources/source.js';

const FLAGS = {
  prefix: boolFlag('show the changes of all keys with this prefix'),
  from: valueFlag('string', '', 'snapshot, backups, data directory or endpoint to read'),
  'start-rev': valueFlag('uint', '0', 'first revision to show'),
  'end-rev': valueFlag('uint', '0', 'last revision to show (default: the current one)', {
    aliases: ['to'],
  }),
  limit: valueFlag('uint', '0', 'show only this many changes, the latest ones (0 to show all)'),
  summary: boolFlag('show only one line for each change, without values'),
  ...SELECTION_FLAGS,
  ...DECODE_FLAGS,
  ...SOURCE_FLAGS,
};

type Values = FlagValues<typeof FLAGS>;

/** Revisions that a compaction removed between two backups. */
interface Gap {
  readonly from: number;
  readonly to: number;
  /** Whether the single key existed before these revisions, and not after them. */
  readonly hasDeletion: boolean;
}

/** The keys whose changes are shown. */
interface Wanted {
  readonly range: SourceRange;
  readonly isMany: boolean;
  /** Set if Kubernetes objects are selected. */
  readonly objects: ObjectHistory | undefined;
}

/** What has been read so far. */
interface Reading {
  count: number;
  /** With `--limit`: the changes that are printed at the end. */
  latest: readonly OriginalChange[];
  /** Whether the single key exists after the sources that have been read. */
  exists: boolean;
  /** The compacted revision of the oldest source. */
  compacted: number | undefined;
  readonly gaps: Gap[];
}

/** `history`, which only etcdkit has: shows what changed a key. */
export default class History extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows the changes of a key: revisions, leases, sizes and values';
  static override description =
    'Shows each change of a key that no compaction has removed, with the difference to the value before, and says from which revision on changes are known. Reads the cluster, or the named snapshot, database file, data directory or endpoint. In a directory or bucket of backups it reads all backups and stored changes, and so shows changes that the cluster has compacted. --namespace, --kind and --name select Kubernetes objects, in place of the key. For a deleted namespace, the command that brings it back is printed.';
  static override usage = 'history [options] <key> [snapshot, backups, data dir or endpoint]';
  static override examples = [
    '<%= config.bin %> history /app/settings',
    '<%= config.bin %> history /app/ --prefix --summary backup.db',
    '# When a Kubernetes namespace was deleted\n<%= config.bin %> history --namespace shop --summary',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  static override argumentMayBeEmpty = (
    index: number,
    { flags, given }: ParsedArguments<Flags>,
  ): boolean =>
    index === 0 &&
    (flags.prefix === true || !Object.keys(SELECTION_FLAGS).some((name) => given.has(name)));

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const selection = selectionOf(flags);
    const hasKey = selection === undefined || flags.prefix;
    const [key, argument, surplus] = hasKey ? positionals : ['', ...positionals];
    if (key === undefined || surplus !== undefined) {
      throw badArguments(
        hasKey
          ? 'history needs a key and an optional snapshot, data directory or endpoint'
          : 'with --namespace, --kind or --name, history takes no key, only an optional source',
      );
    }
    const format = this.requireFormat('simple', ...RECORD_FORMATS);
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const isMany = flags.prefix || selection !== undefined;
    const range = keyRange(key, undefined, { prefix: isMany, 'from-key': false });
    const { name, first } = sourceAndStart(flags, argument);
    const state = chosenState(flags, Number(flags['end-rev']));
    const decoding = await decodeOptions(flags);
    const options = sourceOptions({
      terminal: this.terminal,
      flags,
      format,
      state,
      readsRevisions: true,
    });
    const { parts, compacted, problems } = await partsOf(name, first, options);
    const reading: Reading = { count: 0, latest: [], exists: false, compacted, gaps: [] };
    const lineOf = lineWriter({ ...decoding, showsKey: isMany }, flags, recordFormat);
    let objects: ObjectHistory | undefined;
    if (selection !== undefined) {
      const { ObjectHistory } = await import('../cli/history/object-history.js');
      objects = new ObjectHistory(selection, argumentBytes(key), decoding);
    }
    const scope = selection === undefined ? range : selectionScope(selection);
    for (const part of parts) {
      await this.withKeys([part.source], scope, async ([source]) => {
        if (source === undefined) return;
        const revisions = await source.revisions();
        const last = Math.min(part.to ?? revisions.current, revisions.current);
        const found = changesOf(source, revisions, { ...part, range, isMany, objects }, reading);
        // Log entries are matched to the changes of a single key, working backwards from the latest
        // change. This works only if the list is not truncated by `--end-rev`.
        const isWhole = !isMany && part.to === undefined;
        const changes = isWhole ? await this.#withLog(found, name, range.key) : found;
        await this.#show(changes, Number(flags.limit), lineOf, reading);
        if (part === parts.at(-1)) {
          for (const change of reading.latest) await this.write(lineOf(change));
          const deletions = await objects?.deletions(input, name, isLatest(state));
          await this.write(endText(reading, last, recordFormat, deletions));
          const isWholeHistory = first === 0 && isLatest(state);
          if (reading.count === 0 && !isMany && isWholeHistory && format === 'simple') {
            this.terminal.error('--prefix shows all keys that begin with this one\n');
          }
        }
        await this.tellDamage(source);
      });
    }
    if (problems.length > 0) {
      const hint = 'What is shown may be incomplete.';
      throw new CommandFailure(ExitCode.Error, problems.join('\n'), { hint });
    }
    objects?.requireMatch(name ?? 'the cluster', reading.compacted ?? 0);
    requireDecrypted(decoding);
  }

  /** Adds who made each change, and when, if the source has a log. */
  async #withLog(
    changes: AsyncIterable<readonly KeyChange[]>,
    path: string | undefined,
    key: Buffer,
  ): Promise<AsyncIterable<readonly OriginalChange[]>> {
    if (path === undefined || (await nodeFs.stat(path))?.isDirectory !== true) return changes;
    const { loggedWrites, WalError } = await import('../tools/sources/logged-writes.js');
    const { withOrigins } = await import('../tools/sources/change-origins.js');
    try {
      return withOrigins(changes, await loggedWrites(nodeFs, path, key));
    } catch (error) {
      if (!(error instanceof WalError)) throw error;
      this.terminal.error(`no times and users, because the log cannot be read: ${error.message}\n`);
      return changes;
    }
  }

  async #show(
    batches: AsyncIterable<readonly OriginalChange[]>,
    limit: number,
    lineOf: (change: OriginalChange) => string,
    reading: Reading,
  ): Promise<void> {
    for await (const changes of batches) {
      reading.count += changes.length;
      reading.exists = changes.length === 0 ? reading.exists : changes.at(-1)?.isDelete === false;
      if (limit === 0) await this.write(changes.map(lineOf).join(''));
      else reading.latest = [...reading.latest, ...changes].slice(-limit);
    }
  }
}

/**
 * Returns the source to read and the first revision. `--from NUMBER` is the earlier spelling of
 * `--start-rev`.
 * @throws CommandFailure
 */
function sourceAndStart(
  { from, 'start-rev': start }: Values,
  argument: string | undefined,
): { readonly name: string | undefined; readonly first: number } {
  const revision = from === '' ? start : readGoInteger(from, false, 0);
  if (revision === undefined) {
    if (argument === undefined) return { name: from, first: Number(start) };
    const message = `two sources are given: ${from} and ${argument}`;
    throw badArguments(message);
  }
  if (start === 0n || start === revision) return { name: argument, first: Number(revision) };
  const hint = `for a source whose name is a number, write ./${from}`;
  const message = `two first revisions are given: ${revision} and ${start}`;
  throw badArguments(message, { hint });
}

/** Returns what to read: several backups of a directory or bucket, and otherwise one source. */
async function partsOf(
  name: string | undefined,
  from: number,
  options: SourceOptions,
): Promise<HistorySources> {
  const { revision: to, timeMillis } = options.state ?? {};
  if (name === undefined) {
    requireNoBackups('the cluster', { timeMillis });
    return { parts: [{ source: undefined, from, to }], problems: [] };
  }
  if (await needsUnpacking(name)) {
    const { storedHistory } = await import('../tools/open/stored-history.js');
    const stored = await storedHistory(name, from, options);
    if (stored !== undefined) return stored;
  }
  return { parts: [{ source: { ...options, location: name }, from, to }], problems: [] };
}

/**
 * Yields the value that a single key had at the last compaction, then the changes since. Records
 * the revisions that the compaction has removed.
 */
async function* changesOf(
  source: KeySource,
  revisions: SourceRevisions,
  { range, from, to, isMany, objects }: SourcePart & Wanted,
  reading: Reading,
): AsyncGenerator<readonly KeyChange[]> {
  const { keyHistory } = await import('../tools/sources/key-history.js');
  const { compacted } = revisions;
  reading.compacted ??= compacted;
  const firstKnown = Math.max(from, reading.compacted + 1);
  if (compacted > 0 && from <= compacted) {
    const keyValue = isMany ? undefined : await keyAt(source, range.key, compacted);
    const last = Math.min(compacted, to ?? compacted);
    const hasDeletion = !isMany && reading.exists && keyValue === undefined && last === compacted;
    if (firstKnown <= last) reading.gaps.push({ from: firstKnown, to: last, hasDeletion });
    reading.exists = keyValue !== undefined;
    const { modRevision = 0 } = keyValue ?? {};
    const isWanted = modRevision >= from && modRevision <= last;
    if (keyValue && isWanted) yield [{ isDelete: false, keyValue, previous: undefined }];
  }
  const request = { range, from: Math.max(from, compacted + 1), to };
  yield* objects?.changes(source, request, revisions) ?? keyHistory(source, request, revisions);
}

function lineWriter(
  options: DecodeOptions & { readonly showsKey: boolean },
  flags: Values,
  format: RecordFormat | undefined,
): (change: OriginalChange) => string {
  const textOptions = { ...options, showsValues: !flags.summary };
  return (change) =>
    format === undefined
      ? `${changeText(change, textOptions)}\n`
      : changeRecord(change, format, options);
}

function endText(
  { count, compacted = 0, gaps }: Reading,
  revision: number,
  format: RecordFormat | undefined,
  deletions: readonly DeletionReport[] = [],
): string {
  if (format !== undefined) {
    const missing = gaps.map(({ from, to, hasDeletion }) =>
      plainObject([
        ['from', from],
        ['to', to],
        ...(hasDeletion ? [['deleted', true] as const] : []),
      ]),
    );
    const summary = {
      changes: count,
      revision,
      compacted,
      ...(gaps.length > 0 && { gaps: missing }),
      ...(deletions.length > 0 && { deleted_namespaces: deletions.map(({ record }) => record) }),
    };
    return recordText({ summary }, format);
  }
  const gapLines = gaps.map(({ from, to, hasDeletion }) => {
    const which = from === to ? `revision ${from} is` : `revisions ${from} to ${to} are`;
    return `${which} in no backup${hasDeletion ? '; the key was deleted then' : ''}\n`;
  });
  const changes = count === 0 ? 'no changes' : `${count} ${count === 1 ? 'change' : 'changes'}`;
  const gone = compacted === 0 ? '' : `; those before revision ${compacted} are compacted`;
  const namespaces = deletions.map(({ text }) => text).join('');
  return `${gapLines.join('')}${changes} up to revision ${revision}${gone}\n${namespaces}`;
}
