import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode, incompleteLog } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import type { Invocation } from '../cli/frame/bases/base-command.js';
import { DatabaseCommand } from '../cli/frame/bases/database-command.js';
import { logLine } from '../cli/frame/catalog/go-log.js';
import { PROGRAMS, type ProgramName, type Section } from '../cli/frame/catalog/programs.js';
import type { OutputFormat } from '../cli/output/output-format.js';
import { argumentsOf, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { jsonDocument, kubernetesEntryText, yamlEntryText } from '../cli/wal/entry-documents.js';
import { EntryDump, type EntryDumpOptions, type EntryText } from '../cli/wal/entry-dump.js';
import { entryJson, entryLine } from '../cli/wal/entry-rows.js';
import { logFailure } from '../cli/wal/log-failure.js';
import { LOG_FLAGS } from '../cli/wal/log-flags.js';
import { endJson, footer, logHeading, logJson } from '../cli/wal/log-heading.js';
import { LogDisplay } from '../cli/wal/log-reading.js';
import { dumpRaw } from '../cli/wal/raw-dump.js';
import type { SummaryOptions } from '../cli/wal/view/dump-summary.js';
import { EVENTS_FLAG, lastOf, showsSummary, VIEW_FLAGS } from '../cli/wal/view-flags.js';
import type { LogOutcomes } from '../member/replay/outcomes/log-outcomes.js';
import type { EntryRange, LogEntry, LogReader } from '../storage/offline/log-reader.js';
import { decodeEntryContent, ENTRY_TYPES, entryFilter } from '../tools/wal/decode-entry.js';
import { FoundEntries } from '../tools/wal/found-entries.js';
import { limitsOfDump } from '../tools/wal/log-limits.js';
import { type LogChoice, logPathOf, type OpenedLog, openLog } from '../tools/wal/open-log.js';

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
    'Prints the WAL of a running or stopped member. On a terminal, etcdkit says whose WAL it is, and prints one readable line for each entry. Given several members, it shows where their WALs diverge, or with --events who led in each term. It also takes a WAL directory or one WAL file. Corrupt records are skipped; the exit code is then 7.\n\nIn a pipe, and under the name etcd-dump-logs, it prints the entries after the last snapshot like etcd-dump-logs 3.6. With `-w json` every line is an object: a `log`, then one `entry` for each entry, then an `end`. With --raw there is one object for each record. Bytes are in base64; if a key is text, `key_text` has it. With `-w yaml` every entry is a document with readable keys and values, and with `-w k8s` only the Kubernetes objects are printed.';
  static override knownAs = [
    'wal dump|cat|print|list|get|log|logs DATA_DIR',
    'waldump|dump-wal DATA_DIR',
    'wal DATA_DIR',
  ];
  static override formats = ['simple', 'json', 'yaml', 'k8s'] as const;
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
    const { flags } = input;
    const names = argumentsOf(input);
    const isOwn = this.invocation.program === 'etcdkit';
    if (isOwn && names.length > 1) return this.#compare(names, input);
    const typed = logChoice(names, input);
    const format = flags.raw
      ? this.requireFormat('simple', 'json')
      : this.requireFormat('simple', 'json', 'yaml', 'k8s');
    const isSummary = isOwn && showsSummary(input, format, this.terminal, FULL_FLAGS);
    const selects = flags.events || lastOf(input) !== undefined;
    if (selects && flags.raw) throw badArguments('--last and --events cannot be used with --raw');
    // The full dump of a directory such as `member` begins at its first entry, not at a snapshot.
    const isReadInPlace = !isSummary && (await nodeFs.stat(typed.path))?.isDirectory === true;
    const [opened = typed.path] = isOwn && !isReadInPlace ? await this.openMembers(names) : [];
    // The selected entries may lie before the last snapshot.
    const startIndex = typed.startIndex ?? (selects && typed.snapshotName === '' ? 0 : undefined);
    const choice = { ...typed, path: opened, startIndex };
    await (isSummary ? this.#summarize(choice, input) : this.#dumpInFull(choice, input, format));
    if (!flags.raw) requireDecrypted(await decodeOptions(flags));
  }

  async #summarize({ path, walDirectory, startIndex = 0 }: LogChoice, input: Input): Promise<void> {
    const { flags, given } = input;
    const { dumpSummary } = await import('../cli/wal/view/dump-summary.js');
    const { isClusterEvent } = await import('../tools/read/wal-view/member-survey.js');
    const isOfType = given.has('entry-type') ? entryFilter(this.#entryTypes(flags)) : undefined;
    const isWanted = (entry: LogEntry): boolean =>
      (!flags.events || isClusterEvent(entry)) && isOfType?.(decodeEntryContent(entry)) !== false;
    const choice = {
      from: startIndex,
      to: given.has('end-index') ? Number(flags['end-index']) - 1 : undefined,
      last: lastOf(input),
      isWanted: flags.events || isOfType ? isWanted : undefined,
    };
    await this.#withDisplay(path, flags, (options) =>
      dumpSummary({ dataDirectory: path, walDirectory }, choice, options),
    );
  }

  async #compare(names: readonly string[], { flags, given }: Input): Promise<void> {
    const misplaced = ['full', ...FULL_FLAGS, ...ONE_MEMBER_FLAGS].find((name) => given.has(name));
    if (misplaced !== undefined)
      throw badArguments(`--${misplaced} cannot be used with several members`);
    if (flags.events && given.has('limit'))
      throw badArguments('--limit cannot be used with --events of several members');
    const asJson = this.requireFormat('simple', 'json') === 'json';
    const count = Number(flags.limit) || Number.POSITIVE_INFINITY;
    const paths = await this.openMembers(names);
    const { dumpMembers } = await import('../cli/wal/view/dump-summary.js');
    await this.#withDisplay(names.join(), flags, (options) =>
      dumpMembers(paths, { asJson, showsEvents: flags.events, count }, options),
    );
    requireDecrypted(await decodeOptions(flags));
  }

  async #withDisplay(
    path: string,
    flags: Input['flags'],
    work: (options: SummaryOptions) => Promise<void>,
  ): Promise<void> {
    const { terminal } = this;
    const display = new LogDisplay(terminal, (content) => this.write(content));
    const decoding = await decodeOptions(flags);
    try {
      await work({
        terminal,
        display,
        decoding,
        listsFields: flags.fields,
        foldsCompactions: flags.events,
      });
    } catch (error) {
      throw logFailure(error, path);
    } finally {
      display.end();
    }
  }

  async #dumpInFull(choice: LogChoice, input: Input, format: OutputFormat): Promise<void> {
    const { flags } = input;
    const printing = await dumpFormat(format, flags);
    const { terminal } = this;
    const display = new LogDisplay(terminal, (content) => this.write(content));
    const { write, onProgress } = display;
    let path = choice.path;
    let opened: OpenedLog | undefined;
    try {
      path = await logPathOf(nodeFs, choice);
      if (flags.raw) {
        const log = (text: string) => display.tell(logLine(this.invocation.program, text));
        const options = { log, terminal, write, onProgress, startIndex: flags['start-index'] };
        await dumpRaw(nodeFs, path, { ...options, asJson: format === 'json' });
        return;
      }
      const outcomes = flags.outcomes ? await outcomesOf(choice, display) : undefined;
      opened = await openLog(nodeFs, choice, { onProgress });
      await this.#dump(opened, choice, input, { ...printing, display, outcomes });
    } catch (error) {
      throw logFailure(error, path);
    } finally {
      display.end();
      await opened?.reader.close();
    }
  }

  /**
   * Prints the heading, the entries and the footer, and then reports the entries that could not be
   * read because they are damaged or missing.
   * @throws CommandFailure, WalError, ErrnoException
   */
  async #dump(
    { snapshot, from, reader }: OpenedLog,
    { startIndex }: LogChoice,
    input: Input,
    { asJson, entryText, jsonText, display, outcomes }: DumpContext,
  ): Promise<void> {
    const { terminal } = this;
    const { flags } = input;
    const { outline } = reader;
    const { write } = display;
    const { 'entry-type': typeList, 'stream-decoder': decoder } = flags;
    const endIndex = Number(flags['end-index']);
    const heading = { snapshot, startIndex, outline, from, endIndex, hasDecoder: decoder !== '' };
    await write(jsonText === undefined ? logHeading(heading) : jsonText(logJson(heading)));
    const passes = entryFilter(this.#entryTypes(flags));
    const range = { from, to: endIndex - 1 };
    const isSelected = await selection(reader, range, passes, input);
    const dump = new EntryDump({
      terminal,
      write,
      asJson,
      entryText,
      passes,
      endIndex,
      decoder,
    });
    try {
      await reader.entries((entry) => {
        if (!isSelected(entry)) return undefined;
        return dump.take(outcomes ? { ...entry, outcome: outcomes.of(entry) } : entry);
      }, range);
      await dump.end();
    } finally {
      await dump.close();
    }
    const { count } = dump;
    const limits = limitsOfDump(reader, range);
    const isIncomplete = limits.faults.length > 0;
    const end = jsonText?.(endJson(typeList, count, isIncomplete)) ?? footer(typeList, count);
    await write(end);
    display.tellLimits(limits);
    if (isIncomplete) throw incompleteLog();
  }

  /** Returns the types of `--entry-type`, and warns of unknown ones. */
  #entryTypes({ 'entry-type': list }: Input['flags']): string[] {
    const types = list === '' ? [] : list.split(',');
    for (const type of types) if (!ENTRY_TYPES.includes(type)) this.#log(unknownType(type));
    return types;
  }

  #log(text: string): void {
    this.terminal.error(logLine(this.invocation.program, text));
  }
}

/** How a format prints the entries, and what it prints before and after them. */
interface DumpFormat {
  readonly asJson: boolean;
  readonly entryText: EntryDumpOptions['entryText'];
  /**
   * Converts the JSON heading and footer to the output format. Undefined if they are printed as
   * plain text.
   */
  readonly jsonText: ((json: string) => string) | undefined;
}

interface DumpContext extends DumpFormat {
  readonly display: LogDisplay;
  readonly outcomes: LogOutcomes | undefined;
}

/** Returns a test for the whole entries that `--events` and `--last` select. */
async function selection(
  reader: LogReader,
  range: EntryRange,
  isOfType: ReturnType<typeof entryFilter>,
  input: Input,
): Promise<(entry: LogEntry) => boolean> {
  const isWanted = input.flags.events
    ? (await import('../tools/read/wal-view/member-survey.js')).isClusterEvent
    : () => true;
  const last = lastOf(input);
  if (last === undefined) return isWanted;
  const found = new FoundEntries(last);
  await reader.entries((entry) => {
    if (isWanted(entry) && isOfType(decodeEntryContent(entry))) found.add(entry);
  }, range);
  return found.choice().isWanted;
}

/**
 * Works out what became of each request, for `--outcomes`. That depends on the entries before the
 * first one that is shown, so the log is opened a second time, with all of its files.
 */
async function outcomesOf(choice: LogChoice, display: LogDisplay): Promise<LogOutcomes> {
  const { path, walDirectory } = choice;
  const log = await display.open([path], walDirectory ?? '');
  try {
    return await display.outcomesOf(log);
  } finally {
    await log.close();
  }
}

/**
 * @throws CommandFailure if `--stream-decoder` is used with a format that has no place for its
 *   output
 */
async function dumpFormat(format: OutputFormat, flags: Input['flags']): Promise<DumpFormat> {
  if (format === 'simple') return { asJson: false, entryText: entryLine, jsonText: undefined };
  if (format === 'json') {
    const entryText: EntryText = (entry, content) => entryJson(entry, content).toString();
    return { asJson: true, entryText, jsonText: (json) => `${json}\n` };
  }
  if (flags['stream-decoder'] !== '') {
    const text = `--stream-decoder cannot be used with -w ${format}`;
    throw new CommandFailure(ExitCode.Error, text);
  }
  const decoding = await decodeOptions(flags);
  return format === 'yaml'
    ? {
        asJson: false,
        entryText: yamlEntryText(decoding),
        jsonText: (json) => `${jsonDocument(json)}\n`,
      }
    : {
        asJson: false,
        entryText: kubernetesEntryText(decoding),
        jsonText: () => '',
      };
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
