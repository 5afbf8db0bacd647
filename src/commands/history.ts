import type { ParsedArguments } from '../cli/args/flag-set.js';
import { boolFlag, type FlagValues, valueFlag } from '../cli/args/flags.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { changeRecord, changeText } from '../cli/keys/change-text.js';
import { RECORD_FORMATS, type RecordFormat, recordText } from '../cli/keys/key-records.js';
import { keyRange } from '../cli/kv/key-range.js';
import { ENCODING_FLAGS } from '../cli/printers/encoding-flags.js';
import type { ProgramName, Section } from '../cli/programs.js';
import { SourceCommand } from '../cli/source-command.js';
import { nodeFs } from '../platform/node-fs.js';
import type { OriginalChange } from '../sources/change-origins.js';
import type { KeyChange } from '../sources/key-history.js';
import {
  type KeySource,
  keyAt,
  type SourceRange,
  type SourceRevisions,
} from '../sources/source.js';

const FLAGS = {
  prefix: boolFlag('show the changes of all keys with this prefix'),
  from: valueFlag('uint', '0', 'first revision to show'),
  to: valueFlag('uint', '0', 'last revision to show (0 for the current one)'),
  limit: valueFlag('uint', '0', 'show only this many changes, the latest ones (0 to show all)'),
  summary: boolFlag('show only one line for each change, without values'),
  'show-secrets': ENCODING_FLAGS['show-secrets'],
};

type Values = FlagValues<typeof FLAGS>;

/** `history`, which only etcdkit has: shows what changed a key. */
export default class History extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows the changes of a key: revisions, leases, sizes and values';
  static override description =
    'Shows each change of a key that no compaction has removed, with the difference to the value before, and says from which revision on changes are known. Reads the cluster, or the named snapshot, database file, data directory or endpoint.';
  static override usage = 'history [options] <key> [snapshot, data dir or endpoint]';
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [key, name] = positionals;
    if (key === undefined || positionals.length > 2) {
      throw new CommandFailure(
        ExitCode.BadArguments,
        'history needs a key and an optional snapshot, data directory or endpoint',
      );
    }
    const format = this.requireFormat('simple', ...RECORD_FORMATS);
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const range = keyRange(key, undefined, { prefix: flags.prefix, 'from-key': false });
    await this.withSources([name], range, async ([source]) => {
      if (source === undefined) return;
      const revisions = await source.revisions();
      const found = this.#changes(source, revisions, range, flags);
      // Log entries are matched to the changes of a single key, working backwards from the latest
      // change. This works only if the list is not truncated by `--to`.
      const isWhole = !flags.prefix && flags.to === 0n;
      const changes = isWhole ? await this.#withLog(found, name, range.key) : found;
      const count = await this.#show(changes, flags, recordFormat);
      const last = Math.min(Number(flags.to) || revisions.current, revisions.current);
      await this.write(endText(count, { ...revisions, current: last }, recordFormat));
      const isWholeHistory = flags.from === 0n && flags.to === 0n;
      if (count === 0 && !flags.prefix && isWholeHistory && recordFormat === undefined) {
        this.terminal.error('--prefix shows all keys that begin with this one\n');
      }
      await this.tellDamage(source);
    });
  }

  /** Yields the value that a single key had at the last compaction, then the changes since. */
  async *#changes(
    source: KeySource,
    revisions: SourceRevisions,
    range: SourceRange,
    flags: Values,
  ): AsyncGenerator<readonly KeyChange[]> {
    const { keyHistory } = await import('../sources/key-history.js');
    const { compacted } = revisions;
    const from = Number(flags.from);
    const to = Number(flags.to) || undefined;
    if (!flags.prefix && compacted > 0 && from <= compacted) {
      const keyValue = await keyAt(source, range.key, compacted);
      const { modRevision = 0 } = keyValue ?? {};
      const isWanted = modRevision >= from && modRevision <= (to ?? compacted);
      if (keyValue && isWanted) yield [{ isDelete: false, keyValue, previous: undefined }];
    }
    const request = { range, from: Math.max(from, compacted + 1), to };
    yield* keyHistory(source, request, revisions);
  }

  /** Adds who made each change, and when, if the source has a log. */
  async #withLog(
    changes: AsyncIterable<readonly KeyChange[]>,
    path: string | undefined,
    key: Buffer,
  ): Promise<AsyncIterable<readonly OriginalChange[]>> {
    if (path === undefined || (await nodeFs.stat(path))?.isDirectory !== true) return changes;
    const { loggedWrites, WalError } = await import('../sources/logged-writes.js');
    const { withOrigins } = await import('../sources/change-origins.js');
    try {
      return withOrigins(changes, await loggedWrites(nodeFs, path, key));
    } catch (error) {
      if (!(error instanceof WalError)) throw error;
      this.terminal.error(`no times and users, because the log cannot be read: ${error.message}\n`);
      return changes;
    }
  }

  /** Returns the number of changes. */
  async #show(
    batches: AsyncIterable<readonly OriginalChange[]>,
    flags: Values,
    format: RecordFormat | undefined,
  ): Promise<number> {
    const limit = Number(flags.limit);
    const options = {
      showsKey: flags.prefix,
      showsValues: !flags.summary,
      showSecrets: flags['show-secrets'],
    };
    const lineOf = (change: OriginalChange) =>
      format === undefined
        ? `${changeText(change, options)}\n`
        : changeRecord(change, format, options.showSecrets);
    let latest: OriginalChange[] = [];
    let count = 0;
    for await (const changes of batches) {
      count += changes.length;
      if (limit === 0) await this.write(changes.map(lineOf).join(''));
      else latest = [...latest, ...changes].slice(-limit);
    }
    for (const change of latest) await this.write(lineOf(change));
    return count;
  }
}

function endText(
  count: number,
  { current, compacted }: SourceRevisions,
  format: RecordFormat | undefined,
): string {
  if (format !== undefined) {
    return recordText({ summary: { changes: count, revision: current, compacted } }, format);
  }
  const changes = count === 0 ? 'no changes' : `${count} ${count === 1 ? 'change' : 'changes'}`;
  const gone = compacted === 0 ? '' : `; those before revision ${compacted} are compacted`;
  return `${changes} up to revision ${current}${gone}\n`;
}
