import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { type PlainObject, plainObject } from '../base/plain-value.js';
import { type Colours, coloursFor } from '../base/platform/colours.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { periodOf, requireAtMostOne, timeFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import {
  OBJECT_FLAGS,
  requireDecided,
  selectionOf,
  selectionScope,
} from '../cli/kubernetes/selection-flags.js';
import { contentDiff } from '../cli/output/change-text.js';
import { leaseId } from '../cli/output/go-text.js';
import {
  RECORD_FORMATS,
  type RecordFormat,
  recordFields,
  recordText,
} from '../cli/output/key-records.js';
import { mapped, writeOutput } from '../cli/output/output.js';
import { shownKey } from '../cli/output/shown-value.js';
import { diffTrouble, EXIT_DIFFERENT } from '../cli/read/diff-exit.js';
import { stateAt, wantedState } from '../cli/sources/chosen-time.js';
import { namedSource } from '../cli/sources/named-source.js';
import {
  type ChosenState,
  chosenState,
  SOURCE_FLAGS,
  type StateFlags,
} from '../cli/sources/source-flags.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../tools/decoding/decode-value.js';
import { needsUnpacking } from '../tools/sources/open/source-kind.js';
import { prefixRange } from '../tools/sources/source.js';
import type { ContentDifference } from '../tools/sources/source-diff.js';
import { isMoment } from '../tools/sources/time/moment.js';

const FLAGS = {
  prefix: valueFlag('string', '', 'compare only keys with this prefix', { mayBeEmpty: true }),
  summary: boolFlag('show only one line for each key, without values'),
  revisions: boolFlag('also show keys that differ only in revisions or versions'),
  since: timeFlag('compare a source as it was at this time with its later state'),
  until: timeFlag('the time of the second state'),
  ...OBJECT_FLAGS,
  ...DECODE_FLAGS,
  ...SOURCE_FLAGS,
};

/** Matches a revision, which may follow the name of a source: `backup.db@17`. */
const AT_REVISION = /^(?:(.*)@)?(\d+)$/s;

/** A source that the user named, and one of its states. */
interface Side {
  /** Undefined for the cluster of `--endpoints`. */
  readonly name: string | undefined;
  readonly state: ChosenState;
}

type Input = ParsedArguments<typeof FLAGS>;

/** `diff`, which only etcdkit has: compares keys between revisions, files and clusters. */
export default class Diff extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows how keys differ between revisions, snapshots and clusters';
  static override description =
    'Compares two states. Each one is a revision of the cluster, or a snapshot, backup, database file, data directory or endpoint, with @REVISION or @TIME for an earlier state. --rev and --time apply to the first one. Without a second one, compares with the current state of the cluster. --since compares two states of one source, by default the cluster. Prints a unified diff of the values; the lines of "-w jsonl" can be applied with "import". Exits like diff: 0 if nothing differs, 1 if something differs, 2 after an error.';
  static override usage = 'diff [options] <before> [after]';
  static override examples = [
    '<%= config.bin %> diff --since 10m --prefix /app/',
    '# What changed since revision 1200\n<%= config.bin %> diff 1200 --prefix /app/',
    '# What a backup has that the cluster has not\n<%= config.bin %> diff backup.db --summary',
    '# Kubernetes objects\n<%= config.bin %> diff backup.db --namespace shop --kind deploy,svc',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({ flags, positionals, given }: Input): Promise<void> {
    requireAtMostOne(given, ['since', 'time'], ['since', 'rev']);
    const { since } = periodOf(flags);
    if (since !== undefined && positionals.length > 1) {
      throw new CommandFailure(ExitCode.BadArguments, 'with --since, diff takes only one source');
    }
    const [before, after = since && before] = positionals;
    const time = flags.since || flags.time;
    if ((before === undefined && time === '') || positionals.length > 2) {
      throw new CommandFailure(ExitCode.BadArguments, 'diff needs one or two states to compare');
    }
    const format = this.requireFormat('simple', ...RECORD_FORMATS);
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const sides = [
      await sideOf(before, { ...flags, time }),
      await sideOf(after, { rev: 0, time: flags.until }),
    ] as const;
    const isDifferent = await this.#compare(sides, flags, recordFormat).catch((error: unknown) => {
      throw diffTrouble(error);
    });
    if (isDifferent) throw new CommandFailure(EXIT_DIFFERENT);
  }

  async #compare(
    [left, right]: readonly [Side, Side],
    flags: FlagValues<typeof FLAGS>,
    format: RecordFormat | undefined,
  ): Promise<boolean> {
    const { diffStates } = await import('../tools/read/diff.js');
    const prefix = argumentBytes(flags.prefix);
    const selection = selectionOf(flags);
    const range = selection === undefined ? prefixRange(prefix) : selectionScope(selection);
    const decoding = await decodeOptions(flags);
    const options = { terminal: this.terminal, flags, format: this.format, readsRevisions: true };
    const [early, late] = [
      await wantedState(left.name, left.state),
      await wantedState(right.name, right.state),
    ];
    const [older, newer] = [
      { ...left, ...early },
      { ...right, ...late },
    ].map(({ name, state }) =>
      name === undefined ? undefined : namedSource(name, { ...options, state }),
    );
    // Two states in a directory of backups may come from two backups.
    const isShared =
      left.name === right.name && (left.name === undefined || !(await needsUnpacking(left.name)));
    const names = isShared ? [older] : [older, newer];
    const colours = coloursFor(this.terminal.outIsTerminal, this.terminal.environment);
    const counts = { added: 0, removed: 0, changed: 0 };
    await this.withKeys(names, range, async ([first, second = first]) => {
      if (first === undefined || second === undefined) return;
      const context = {
        terminal: this.terminal,
        decoding,
        registryPrefix: selection?.registryPrefix,
      };
      const before = await stateAt(first, early, context);
      const after = await stateAt(second, late, context);
      const compared = { prefix, selection, decoding, comparesRevisions: flags.revisions };
      for await (const batch of diffStates(before, after, compared)) {
        for (const difference of batch) counts[difference.kind]++;
        const lines = mapped(batch, (each) =>
          format === undefined
            ? textOf(each, flags.summary, decoding, colours)
            : differenceRecord(each, format, decoding),
        );
        await writeOutput(this.terminal, lines);
      }
      await this.tellDamage(first);
      await this.tellDamage(second);
    });
    const { added, removed, changed } = counts;
    if (format !== undefined) await this.write(recordText({ summary: counts }, format));
    else if (flags.summary) {
      await this.write(`${added} added, ${removed} removed, ${changed} changed\n`);
    }
    requireDecrypted(decoding);
    if (selection !== undefined) requireDecided(selection);
    return added + removed + changed > 0;
  }
}

/** @throws CommandFailure */
async function sideOf(text: string | undefined, flags: StateFlags): Promise<Side> {
  const [, name, revision] = AT_REVISION.exec(text ?? '') ?? [];
  if (revision !== undefined) {
    return { name, state: { ...chosenState(flags, Number(revision)), revision: Number(revision) } };
  }
  const [, place, time = ''] = /^(.*)@([^@]*)$/s.exec(text ?? '') ?? [];
  // The name of a file may contain a time, too.
  if (!isMoment(time) || (await nodeFs.stat(`${place}@${time}`)) !== undefined) {
    return { name: text, state: chosenState(flags) };
  }
  if (flags.time !== '') {
    throw new CommandFailure(ExitCode.BadArguments, '@TIME excludes --time, --since and --until');
  }
  return { name: place || undefined, state: chosenState({ ...flags, time }) };
}

const SIGNS = { added: '+', removed: '-', changed: '~' } as const;

/** Colours a line by its first character. Keys and values in it are escaped already. */
function coloured(line: string, { green, red, yellow, cyan }: Colours): string {
  const styles: Record<string, Colours> = { '+': green, '-': red, '~': yellow, '@': cyan };
  return styles[line.charAt(0)]?.(line) ?? line;
}

function textOf(
  difference: ContentDifference,
  isSummary: boolean,
  decoding: DecodeOptions,
  colours: Colours,
): string {
  const { kind, before, after } = difference;
  const key = shownKey(difference.key);
  const facts = [before, after].flatMap((keyValue) => (keyValue ? [factsOf(keyValue)] : []));
  if (isSummary) return `${coloured(`${SIGNS[kind]} ${key} (${facts.join(' -> ')})`, colours)}\n`;
  const nameOf = (keyValue: KeyValue | undefined) =>
    keyValue === undefined ? '/dev/null' : `${key}\t${factsOf(keyValue)}`;
  const lines = contentDiff(before, after, decoding);
  const names = colours.bold(`--- ${nameOf(before)}\n+++ ${nameOf(after)}`);
  return `${[names, ...lines.map((line) => coloured(line, colours))].join('\n')}\n`;
}

function factsOf({ modRevision, version, value, lease }: KeyValue): string {
  const attached = lease === 0n ? '' : `, lease ${leaseId(lease)}`;
  return `revision ${modRevision}, version ${version}, ${value.length} bytes${attached}`;
}

function differenceRecord(
  difference: ContentDifference,
  format: RecordFormat,
  decoding: DecodeOptions,
): string {
  const { kind, before, after } = difference;
  const sideOf = (keyValue: KeyValue): PlainObject => {
    const fields = recordFields(keyValue, format, { ...decoding, earlier: before?.value });
    return plainObject(fields.filter(([name]) => !name.startsWith('key')));
  };
  const named = before ?? after;
  const record = plainObject([
    ['kind', kind],
    ...(named ? recordFields(named, format).filter(([name]) => name.startsWith('key')) : []),
    ...(before ? [['before', sideOf(before)] as const] : []),
    ...(after ? [['after', sideOf(after)] as const] : []),
  ]);
  return recordText(record, format);
}
