import { valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { keysAfterSource } from '../../cli/args/grammar.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { DECODE_FLAGS, decodeOptions } from '../../cli/decoding/decode-flags.js';
import { badArguments } from '../../cli/exit.js';
import { FROM_OR_INDEX_FLAG, sourceAndIndex } from '../../cli/sources/log-flags.js';
import { abortedBySignals } from '../../cli/terminal/interruption.js';
import { entryJson, type ShownEntry } from '../../cli/wal/entry-rows.js';
import { LineBatch } from '../../cli/wal/line-batch.js';
import { logFailure } from '../../cli/wal/log-failure.js';
import { SEARCH_FLAGS, searchOf } from '../../cli/wal/search-flags.js';
import type { FollowedEntries } from '../../cli/wal/view/followed-entries.js';
import { EVENTS_FLAG, showsSummary, VIEW_FLAGS } from '../../cli/wal/view-flags.js';
import { findLog } from '../../storage/offline/find-log.js';
import { decodeEntryContent } from '../../tools/wal/decode-entry.js';
import { type EntrySearch, searchFilter } from '../../tools/wal/entry-search.js';
import { damageText, skippedDamage } from '../../tools/wal/log-limits.js';
import { tailLog } from '../../tools/wal/tail-log.js';

const FLAGS = {
  ...SEARCH_FLAGS,
  'start-index': valueFlag(
    'uint',
    '0',
    'index of the first entry; by default only new entries are printed',
  ),
  ...FROM_OR_INDEX_FLAG,
  summary: VIEW_FLAGS.summary,
  full: VIEW_FLAGS.full,
  fields: VIEW_FLAGS.fields,
  ...EVENTS_FLAG,
  'show-secrets': DECODE_FLAGS['show-secrets'],
};

/** `wal follow`, which only etcdkit has: prints a write-ahead log as it grows. */
export default class WalFollow extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Tails the WAL, printing entries as they are written';
  static override description =
    'Prints each new WAL entry of a running etcd or etcdkit member, as a readable line on a terminal and as a line of JSON in a pipe, and waits for more until it is interrupted. The entries are printed as the member writes them, before they are committed: one that was never committed is followed by another with the same index.';
  static override knownAs = ['wal tail|watch'];
  static override formats = ['simple', 'json'] as const;
  static override hasNumericIds = true;
  static override usage = 'wal follow <data dir or WAL dir> [key --prefix] [options]';
  static override examples = ['<%= config.bin %> wal follow default.etcd /app/ --prefix'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const { source, index } = sourceAndIndex(input);
    const keys = keysAfterSource(input, source);
    const path = singleArgument(keys.rest, 'wal follow requires exactly one argument');
    const search = searchOf(flags, keys);
    /**
     * Whether the entries that are being read have only just been written. Such an entry is printed
     * with the present time in the field `time`. With `--start-index`, older entries come first, so
     * this becomes true only once the end of the log has been reached.
     */
    let isNew = index === undefined;
    let damaged = 0;
    const lines = new LineBatch((content) => this.write(content));
    const isMatch = searchFilter(search);
    const decoding = await decodeOptions(flags);
    const printJson = (entry: ShownEntry, millis?: number): Promise<void> | undefined => {
      const content = decodeEntryContent(entry);
      if (!isMatch(content)) return undefined;
      const json = entryJson(entry, content, decoding);
      if (millis !== undefined) json.requiredString('time', new Date(millis).toISOString());
      return lines.add(json.toString());
    };
    try {
      const signal = abortedBySignals();
      const summary = await this.#summary(input, path, search, index);
      const print = summary?.take ?? printJson;
      await tailLog(nodeFs, (await findLog(nodeFs, path)).directory, {
        from: summary?.from ?? index,
        clock: nodeClock,
        signal,
        take: (entry) => print(entry, isNew ? nodeClock.wallMillis() : undefined),
        onDamage: (damage) => {
          damaged += 1;
          this.terminal.error(`${damageText(damage)}\n`);
        },
        onPause: async (isAtEnd) => {
          isNew ||= isAtEnd;
          await lines.flush();
        },
      });
    } catch (error) {
      throw logFailure(error, path);
    } finally {
      await lines.flush();
    }
    requireNoShortfall(skippedDamage(damaged));
  }

  /** Returns undefined if the entries are printed as JSON. */
  async #summary(
    input: ParsedArguments<typeof FLAGS>,
    path: string,
    search: EntrySearch,
    from: number | undefined,
  ): Promise<FollowedEntries | undefined> {
    const { terminal } = this;
    const { events: onlyEvents, fields: listsFields } = input.flags;
    if (!showsSummary(input, this.requireFormat(), terminal)) {
      if (onlyEvents) throw badArguments('--events prints readable lines; for JSON, use --kind');
      return undefined;
    }
    const { followedEntries } = await import('../../cli/wal/view/followed-entries.js');
    const write = (content: string | Uint8Array) => this.write(content);
    const decoding = await decodeOptions(input.flags);
    return followedEntries(path, {
      terminal,
      write,
      search,
      from,
      onlyEvents,
      listsFields,
      decoding,
    });
  }
}
