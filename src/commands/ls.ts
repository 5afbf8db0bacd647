import { argumentBytes } from '../base/argument-bytes.js';
import { keyText } from '../base/bytes.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { shownKey } from '../base/shown-key.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { PREFIX_SWITCH } from '../cli/args/grammar.js';
import { momentOf, sinceFlag } from '../cli/args/time-flags.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { RECORD_FORMATS, recordFormatOf } from '../cli/output/key-records.js';
import { levelPrinter } from '../cli/read/level-printer.js';
import { requireNoV2Keys } from '../cli/read/v2-keys.js';
import { keyProgress } from '../cli/reading.js';
import { requireKeyMeant } from '../cli/sources/key-or-source.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { printAnswer } from '../cli/sources/open-keys.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { levelQuestion } from '../tools/read/level-question.js';

/** The default of `--limit` for a person. A script gets all entries. */
const SHOWN_ENTRIES = 1000;

const FLAGS = {
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  limit: valueFlag(
    'uint',
    '0',
    `maximum number of entries; 0 shows all (default on a terminal: ${SHOWN_ENTRIES})`,
  ),
  exact: boolFlag('fetch all values from a cluster, so that no size is an estimate'),
  ...PREFIX_SWITCH,
  ...LISTING_FLAGS,
  since: sinceFlag('include only what was written after this time'),
  ...LOG_FLAGS,
  rev: { ...LISTING_FLAGS.rev, description: 'list the keys as they were at this revision' },
};

/** `ls`, which only etcdkit has: lists one level of keys. */
export default class Ls extends SourceCommand<typeof FLAGS> {
  static override summary = 'Lists one level of keys, with their counts and sizes';
  static override description =
    'Lists the keys that begin with a prefix, grouped by the part up to the next separator. Reads the cluster, or the sources of --from. Key counts are exact. To measure sizes in a cluster, the values must be fetched, so above 20,000 keys or 32 MB the size of a directory is estimated from its first keys, and marked with "~".';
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
    const since = momentOf(flags.since, '--since');
    const names = sourceNames(flags.from, name);
    const reading = { readsChanges: since !== undefined };
    const { request, wanted } = await stateRequest(names, { terminal, flags, format }, reading);
    const prefix = argumentBytes(typed);
    const isForPerson = format === 'simple' && terminal.outIsTerminal === true;
    const limit = isForPerson && !input.given.has('limit') ? SHOWN_ENTRIES : Number(flags.limit);
    const question = levelQuestion({
      prefix: keyText(prefix),
      separator: keyText(argumentBytes(flags.separator)),
      wanted,
      since,
      exact: flags.exact,
      limit: limit || Number.POSITIVE_INFINITY,
      onProgress: keyProgress(terminal, format),
      onNotice: noticesOn(terminal),
    });
    const which = since ? 'key that was written since then' : 'key';
    const emptyText = (revision: number): string =>
      `no ${which} begins with ${shownKey(prefix)} at revision ${revision}\n`;
    const printer = levelPrinter(terminal, recordFormatOf(format), emptyText);
    await this.withSession(async (session) => {
      const { entries } = await printAnswer(this.readerOf(session), [request], question, printer);
      if (entries > 0) return;
      await requireKeyMeant({ ...input, name: 'ls', argv: this.argv, terminal: this.terminal });
      await requireNoV2Keys(session, request, typed);
    });
  }
}
