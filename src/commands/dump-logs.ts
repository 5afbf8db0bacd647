import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import type { Invocation } from '../cli/bases/base-command.js';
import { DatabaseCommand } from '../cli/bases/database-command.js';
import { logLine } from '../cli/catalog/go-log.js';
import { PROGRAMS, type ProgramName, type Section } from '../cli/catalog/programs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { OutputFormat } from '../cli/output/output-format.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { argumentsOf, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { documentText } from '../cli/wal/entry-documents.js';
import { EntryDump } from '../cli/wal/entry-dump.js';
import { entryLine, type ShownEntry } from '../cli/wal/entry-rows.js';
import { footerText, headingText } from '../cli/wal/log-heading.js';
import { LogDisplay } from '../cli/wal/log-reading.js';
import { dumpRaw } from '../cli/wal/raw-dump.js';
import type { SummaryOptions } from '../cli/wal/view/dump-summary.js';
import { EVENTS_FLAG, lastOf, showsSummary, VIEW_FLAGS } from '../cli/wal/view-flags.js';
import { type DumpChoice, dumpLog } from '../tools/read/wal-view/log-dump.js';
import { ENTRY_TYPES, type EntryContent } from '../tools/wal/decode-entry.js';
import { withoutSecrets } from '../tools/wal/hidden-secrets.js';
import { type LogChoice, logPathOf } from '../tools/wal/open-log.js';

const DEFAULT_ENTRY_TYPES = 'Normal,ConfigChange';
const MAX_INDEX = 2n ** 64n - 1n;

/** How many entries of each side a comparison lists, unless `--limit` is given. */
const COMPARED_ENTRIES = 4;

const OWN_FLAGS = {
  ...VIEW_FLAGS,
  ...EVENTS_FLAG,
  limit: valueFlag(
    'uint',
    String(COMPARED_ENTRIES),
    'with several members: how many entries to list for each side; with one: like --last',
  ),
  ...MEMBER_FLAGS,
};
/** These ask for the output of etcd-dump-logs. */
const FULL_FLAGS = ['raw', 'stream-decoder', 'start-snap'];
/** These choose among the entries of one member. */
const ONE_MEMBER_FLAGS = ['wal-dir', 'start-index', 'end-index', 'entry-type', 'last'];

const FLAGS = {
  ...OWN_FLAGS,
  ...LOG_FLAGS,
  'start-snap': valueFlag('string', '', 'begin at the snapshot with this file name in member/snap'),
  'start-index': valueFlag('uint', '0', 'begin with the entry at this index'),
  'end-index': valueFlag('uint', String(MAX_INDEX), 'stop before the entry at this index'),
  'entry-type': valueFlag(
    'string',
    DEFAULT_ENTRY_TYPES,
    `print only entries of these types, separated by commas: ${ENTRY_TYPES.join(', ')}`,
  ),
  'stream-decoder': valueFlag(
    'string',
    '',
    'program that explains entries: it reads each as a line of hexadecimal digits, and answers with one line',
  ),
  outcomes: boolFlag(
    'add the outcome of each request, such as its revision or that it was refused',
  ),
  raw: boolFlag('print the records as they are stored, not the entries'),
  ...DECODE_FLAGS,
};

type Input = ParsedArguments<typeof FLAGS>;

/** `dump-logs` (etcd: tools/etcd-dump-logs/main.go). */
export default class DumpLogs extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Prints the entries of a write-ahead log (WAL)';
  static override description =
    'Prints the WAL of a running or stopped member. On a terminal, etcdkit says whose WAL it is, and prints one readable line for each entry. Given several members, it shows where their WALs diverge, or with --events who led in each term. It also takes a WAL directory or one WAL file. Corrupt records are skipped; the exit code is then 7.\n\nIn a pipe, and under the name etcd-dump-logs, it prints the entries after the last snapshot like etcd-dump-logs 3.6. With `-w json` every line is an object: a `log`, then one `entry` for each entry, then an `end`. With --raw there is one object for each record. Bytes are in base64; if a key is text, `key_text` has it. With `-w yaml` every entry is a document with readable keys and values, and with `-w k8s` only the Kubernetes objects are printed.\n\nKubernetes Secrets are left out, except with --show-secrets, with --raw, and in the text that the name etcd-dump-logs prints.';
  static override knownAs = [
    'wal dump|cat|print|list|get|log|logs DATA_DIR',
    'waldump|dump-wal DATA_DIR',
    'wal DATA_DIR',
  ];
  static override formats = ['simple', 'json', 'yaml', 'k8s'] as const;
  static override hasNumericIds = true;
  static override usage = 'dump-logs [data dir]';
  static override examples = [
    '<%= config.bin %> dump-logs --start-index 5 default.etcd',
    '<%= config.bin %> dump-logs --entry-type IRRPut -w json default.etcd',
    '# Kubernetes objects that were stored\n<%= config.bin %> dump-logs -w k8s default.etcd',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd-dump-logs'];
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(OWN_FLAGS);

  /**
   * etcd-dump-logs uses Go's `flag` package, where long flags may have one dash: `-start-index 5`.
   * This command also accepts one dash when it is run as `etcdkit dump-logs`.
   */
  constructor(argv: readonly string[], invocation: Invocation) {
    const readsOneDash = PROGRAMS[invocation.program].hasGoFlags === true;
    super(readsOneDash ? argv : argv.map(withTwoDashes), invocation);
  }

  protected override async execute(input: Input): Promise<void> {
    const { flags, given } = input;
    const names = argumentsOf(input);
    const isOwn = this.invocation.program === 'etcdkit';
    if (isOwn && names.length > 1) return this.#compare(names, input);
    const typed = logChoice(names, input);
    const unknown = entryTypes(flags['entry-type']).find((type) => !ENTRY_TYPES.includes(type));
    if (isOwn && unknown !== undefined)
      throw badArguments(
        `unknown --entry-type ${unknown}; valid values: ${ENTRY_TYPES.join(', ')}`,
      );
    const format = flags.raw
      ? this.requireFormat('simple', 'json')
      : this.requireFormat('simple', 'json', 'yaml', 'k8s');
    const isSummary = isOwn && showsSummary(input, format, this.terminal, FULL_FLAGS);
    const selects = flags.events || lastOf(input) !== undefined;
    if (selects && flags.raw) throw badArguments('--last and --events cannot be used with --raw');
    // The full dump of a directory such as `member` begins at its first entry, not at a snapshot.
    const isReadInPlace = !isSummary && (await nodeFs.stat(typed.path))?.isDirectory === true;
    const [path = typed.path] = isOwn && !isReadInPlace ? await this.openMembers(names) : [];
    const choice: DumpChoice = {
      ...typed,
      path,
      to: given.has('end-index') ? Number(flags['end-index']) - 1 : undefined,
      types: isSummary && !given.has('entry-type') ? undefined : entryTypes(flags['entry-type']),
      onlyEvents: flags.events,
      last: lastOf(input),
    };
    await (isSummary ? this.#summarize(choice, input) : this.#dumpInFull(choice, input, format));
    if (!flags.raw) requireDecrypted(await decodeOptions(flags));
  }

  async #summarize(choice: DumpChoice, input: Input): Promise<void> {
    const { dumpSummary } = await import('../cli/wal/view/dump-summary.js');
    const options = await this.#summaryOptions(input);
    await options.display.during(choice.path, () => dumpSummary(choice, options));
  }

  async #compare(names: readonly string[], input: Input): Promise<void> {
    const { flags, given } = input;
    const misplaced = ['full', ...FULL_FLAGS, ...ONE_MEMBER_FLAGS].find((name) => given.has(name));
    if (misplaced !== undefined)
      throw badArguments(`--${misplaced} cannot be used with several members`);
    if (flags.events && given.has('limit'))
      throw badArguments('--limit cannot be used with --events of several members');
    const asJson = this.requireFormat('simple', 'json') === 'json';
    const count = Number(flags.limit) || Number.POSITIVE_INFINITY;
    const paths = await this.openMembers(names);
    const { dumpMembers } = await import('../cli/wal/view/dump-summary.js');
    const options = await this.#summaryOptions(input);
    await options.display.during(names.join(), () =>
      dumpMembers(paths, { asJson, showsEvents: flags.events, count }, options),
    );
    requireDecrypted(options.decoding);
  }

  async #summaryOptions({ flags }: Input): Promise<SummaryOptions> {
    const { terminal } = this;
    const { fields: listsFields, events: foldsCompactions } = flags;
    const display = new LogDisplay(terminal, (content) => this.write(content));
    const decoding = await decodeOptions(flags);
    return { terminal, display, write: display.write, decoding, listsFields, foldsCompactions };
  }

  async #dumpInFull(choice: DumpChoice, { flags }: Input, format: OutputFormat): Promise<void> {
    const decoder = flags['stream-decoder'];
    const decodesValues = format === 'yaml' || format === 'k8s';
    if (decodesValues && decoder !== '')
      throw new CommandFailure(ExitCode.Error, `--stream-decoder cannot be used with -w ${format}`);
    // Under the name of etcd's tool, the text must be that of etcd's tool.
    const isEtcdText = format === 'simple' && this.invocation.program !== 'etcdkit';
    const decoding = decodesValues
      ? await decodeOptions(flags)
      : { showSecrets: flags['show-secrets'] || isEtcdText };
    const { terminal } = this;
    const display = new LogDisplay(terminal, (content) => this.write(content));
    const { write, onProgress } = display;
    const output = { terminal, write, asJson: format === 'json' };
    const path = await display.during(choice.path, () => logPathOf(nodeFs, choice));
    if (flags.raw) {
      const log = (text: string) => display.tell(logLine(this.invocation.program, text));
      const options = { ...output, log, onProgress, startIndex: flags['start-index'] };
      return display.during(path, () => dumpRaw(nodeFs, path, options));
    }
    const entryText =
      documentText(format, decoding) ??
      ((entry: ShownEntry, content: EntryContent) =>
        entryLine(entry, withoutSecrets(content, decoding)));
    const dump = new EntryDump({ ...output, entryText, decoding });
    await display.during(path, async () => {
      // What became of a request depends on the entries before the first one that is shown, so the
      // log is opened separately for that, with all of its files.
      const outcomes = flags.outcomes
        ? await display.withLog([choice.path], flags['wal-dir'], (log) => display.outcomesOf(log))
        : undefined;
      try {
        const result = await dumpLog(nodeFs, choice, {
          onProgress,
          onHeading: async (heading) => {
            await write(headingText(heading, format, decoder !== ''));
            this.#warnOfUnknownTypes(choice);
            if (decoder !== '') dump.startDecoder(decoder);
          },
          onEntry: (entry, content) =>
            dump.take(outcomes ? { ...entry, outcome: outcomes.of(entry) } : entry, content),
        });
        await dump.end();
        await write(footerText(result, format, flags['entry-type']));
        display.requireComplete(result.limits);
      } finally {
        await dump.close();
      }
    });
  }

  /** As etcd-dump-logs does. Under its own name, the command refuses them. */
  #warnOfUnknownTypes({ types = [] }: DumpChoice): void {
    for (const type of types.filter((each) => !ENTRY_TYPES.includes(each)))
      this.terminal.error(logLine(this.invocation.program, unknownType(type)));
  }
}

function entryTypes(list: string): string[] {
  return list === '' ? [] : list.split(',');
}

/** Turns `-start-index` into `--start-index`. Other words are returned unchanged. */
function withTwoDashes(word: string): string {
  const name = /^-([a-z][a-z-]+)(=.*)?$/s.exec(word)?.[1];
  return name !== undefined && Object.hasOwn(FLAGS, name) ? `-${word}` : word;
}

/** @throws CommandFailure if the flags and arguments contradict each other */
function logChoice(positionals: readonly string[], { flags, given }: Input): LogChoice {
  const [dataDirectory, ...more] = positionals;
  if (dataDirectory === undefined || more.length > 0) {
    const got = `(got [${positionals.join(' ')}])`;
    throw new CommandFailure(ExitCode.Error, `Must provide data-dir argument ${got}`);
  }
  const { 'start-snap': snapshotName, 'wal-dir': wal } = flags;
  const hasStart = given.has('start-index');
  if (snapshotName !== '' && hasStart) {
    const text = 'start-snap and start-index flags cannot be used together.';
    throw new CommandFailure(ExitCode.Error, text);
  }
  const hasFilter = flags['entry-type'] !== DEFAULT_ENTRY_TYPES;
  if (flags.raw && (snapshotName !== '' || flags['stream-decoder'] !== '' || hasFilter)) {
    const text = 'Flags --entry-type, --stream-decoder, --entrytype not supported in the RAW mode.';
    throw new CommandFailure(ExitCode.Error, text);
  }
  if (flags.raw && flags.outcomes) {
    throw new CommandFailure(ExitCode.Error, '--outcomes cannot be used with --raw');
  }
  return {
    path: dataDirectory,
    walDirectory: wal === '' ? undefined : wal,
    startIndex: hasStart ? Number(flags['start-index']) : undefined,
    snapshotName,
  };
}

function unknownType(type: string): string {
  return (
    `[${type}] is not a valid entry-type, ignored.\n` +
    `Please set entry-type to one or more of the following:\n${ENTRY_TYPES.join(', ')}`
  );
}
