import { argumentBytes } from '../base/argument-bytes.js';
import { keyBytes, keyText } from '../base/bytes.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { humanizeBytes } from '../base/go-format.js';
import { plainObject } from '../base/plain-value.js';
import { shownKey } from '../base/shown-key.js';
import { badArguments } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { PREFIX_SWITCH } from '../cli/frame/args/grammar.js';
import { momentOf, sinceFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import { columns } from '../cli/output/columns.js';
import { leaseId } from '../cli/output/go-text.js';
import {
  keyFields,
  RECORD_FORMATS,
  type RecordFormat,
  recordText,
} from '../cli/output/key-records.js';
import { keyProgress } from '../cli/reading.js';
import { misplacedSourceHint } from '../cli/sources/misplaced-source.js';
import { firstRevision, pastRevision } from '../cli/sources/past-revision.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { type LevelEntry, listLevel } from '../tools/read/list-level.js';
import { prefixRange } from '../tools/sources/source.js';

const FLAGS = {
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  limit: valueFlag('uint', '1000', 'maximum number of entries (0 to show all)'),
  exact: boolFlag('fetch all values from a cluster, so that no size is an estimate'),
  ...PREFIX_SWITCH,
  ...LISTING_FLAGS,
  since: sinceFlag('take only what was written after this time'),
  ...LOG_FLAGS,
  rev: { ...LISTING_FLAGS.rev, description: 'list the keys as they were at this revision' },
};

/** Number of entries that are held in memory. */
const BATCH_ENTRIES = 10_000;
const HEADING = ['KEYS', 'SIZE', 'NAME'];

/** `ls`, which only etcdkit has: lists one level of keys. */
export default class Ls extends SourceCommand<typeof FLAGS> {
  static override summary = 'Lists one level of keys, with their numbers and sizes';
  static override description =
    'Lists the keys that begin with a prefix, and adds up those that are equal up to the next separator. Reads the cluster, or the sources of --from. Numbers of keys are exact. A cluster tells sizes only by sending the values, so above 20,000 keys or 32 MB the size of a directory is estimated from its first keys, and marked with "~".';
  static override knownAs = [
    'list|dir|ll',
    'mkdir|setdir|updatedir|cd KEY => KEY # There are no directories: a key may have any name, and "ls" groups keys by "/"',
    'api-resources => /registry/',
  ];
  static override formats = ['simple', ...RECORD_FORMATS] as const;
  static override usage = 'ls [options] [prefix]';
  static override examples = [
    '<%= config.bin %> ls /registry/',
    '# All top-level entries of a file\n<%= config.bin %> ls --from backup.db',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  static override argumentMayBeEmpty = (index: number): boolean => index === 0;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const [typed = '', name, surplus] = positionals;
    if (surplus !== undefined) throw badArguments('ls takes a prefix and an optional source');
    const { terminal } = this;
    const format = this.requireFormat();
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const since = momentOf(flags.since, '--since');
    const names = sourceNames(flags.from, name);
    const reading = { readsChanges: since !== undefined };
    const { request, wanted } = await stateRequest(names, { terminal, flags, format }, reading);
    const prefix = argumentBytes(typed);
    const listing = {
      prefix: keyText(prefix),
      separator: keyText(argumentBytes(flags.separator)),
      exact: flags.exact,
      onProgress: keyProgress(terminal, format),
    };
    await this.withKeys([request], prefixRange(prefix), async ([source]) => {
      let revision = await pastRevision(source, wanted, { terminal });
      const minModRevision = await firstRevision(source, since, { terminal });
      let left = Number(flags.limit) || Number.POSITIVE_INFINITY;
      let from: string | undefined;
      const sum = { entries: 0, keys: 0 };
      do {
        const limit = Math.min(left, BATCH_ENTRIES);
        const level = await listLevel(source, {
          ...listing,
          revision,
          minModRevision,
          from,
          limit,
        });
        const { entries } = level;
        const heading = from === undefined && entries.length > 0 ? [HEADING] : [];
        await this.write(
          recordFormat === undefined
            ? columns([...heading, ...entries.map(cellsOf)], { rightAligned: 2 })
            : entries.map((entry) => recordOf(entry, recordFormat)).join(''),
        );
        ({ revision, next: from } = level);
        left -= entries.length;
        sum.entries += entries.length;
        for (const { keys } of entries) sum.keys += keys;
      } while (from !== undefined && left > 0);
      const more = from !== undefined;
      if (recordFormat !== undefined) {
        await this.write(recordText({ summary: { ...sum, revision, more } }, recordFormat));
      } else if (sum.entries === 0) {
        const which = since ? 'key that was written since then' : 'key';
        terminal.error(`no ${which} begins with ${shownKey(prefix)} at revision ${revision}\n`);
        terminal.error(misplacedSourceHint('ls', positionals));
      }
      if (more) terminal.error(`these are the first ${sum.entries} entries; --limit 0 shows all\n`);
      await this.tellDamage(source);
    });
  }
}

function cellsOf({ name, keys, bytes, isEstimate }: LevelEntry): string[] {
  const size = `${isEstimate ? '~' : ''}${humanizeBytes(bytes)}`;
  return [String(keys), size, shownKey(keyBytes(name))];
}

function recordOf(entry: LevelEntry, format: RecordFormat): string {
  const { name, isDirectory, keys, bytes, isEstimate, modRevision, lease } = entry;
  const record = plainObject([
    ...keyFields(keyBytes(name), format),
    ['directory', isDirectory],
    ['keys', keys],
    ['size_bytes', bytes],
    ['estimated', isEstimate],
    ...(modRevision === undefined ? [] : [['mod_revision', modRevision] as const]),
    ...(lease ? [['lease', format === 'json' ? lease : leaseId(lease)] as const] : []),
  ]);
  return recordText(record, format);
}
