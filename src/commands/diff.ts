import { isDeepStrictEqual } from 'node:util';
import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { type PlainObject, plainObject } from '../base/plain-value.js';
import { type Colours, coloursFor } from '../base/platform/colours.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { chosenKeys, prefixFlag } from '../cli/frame/args/grammar.js';
import { periodOf, requireAtMostOne, sinceFlag, timeFlag } from '../cli/frame/args/time-flags.js';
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
import { stateAt } from '../cli/sources/chosen-time.js';
import {
  type ChosenState,
  chosenState,
  FROM_FLAG,
  SOURCE_FLAGS,
  type StateFlags,
} from '../cli/sources/source-flags.js';
import { stateRequest } from '../cli/sources/state-request.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../tools/decoding/decode-value.js';
import { needsUnpacking } from '../tools/sources/open/source-kind.js';
import { prefixRange } from '../tools/sources/source.js';
import type { ContentDifference } from '../tools/sources/source-diff.js';
import { isMoment } from '../tools/sources/time/moment.js';

const FLAGS = {
  prefix: prefixFlag('compare all keys that begin with the key'),
  ...FROM_FLAG,
  to: valueFlag(
    'string',
    '',
    'the second state: a source, or a revision of the first one (default: the cluster)',
    { ifRepeated: 'refuse' },
  ),
  summary: boolFlag('show only one line for each key, without values'),
  revisions: boolFlag('also show keys that differ only in revisions or versions'),
  since: sinceFlag('compare a source as it was at this time with its later state'),
  until: timeFlag('the time of the second state'),
  ...OBJECT_FLAGS,
  ...DECODE_FLAGS,
  ...SOURCE_FLAGS,
};

/** Matches a revision, which may follow the name of a source: `backup.db@17`. */
const AT_REVISION = /^(?:(.*[^@])?@)?(\d+)$/s;

/** The sources that the user named, and one of their states. */
interface Side {
  /** None for the cluster of `--endpoints`. */
  readonly names: readonly string[];
  readonly state: ChosenState;
}

type Input = ParsedArguments<typeof FLAGS>;

/** `diff`, which only etcdkit has: compares keys between revisions, files and clusters. */
export default class Diff extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows how keys differ between revisions, snapshots and clusters';
  static override description =
    'Compares two states. --from names the first and --to the second; both default to the cluster. --rev and --time apply to the first, --until to the second, and a source may end with @REVISION or @TIME. --since compares two states of one source. Prints a unified diff of the values; the lines of "-w jsonl" can be applied with "import". Exits like diff: 0 if nothing differs, 1 if something differs, 2 after an error.';
  static override knownAs = [
    'compare|cmp => --since 10m',
    'compare|cmp FIRST SECOND => --from FIRST --to SECOND',
    'diff|compare REV => --rev REV',
  ];
  static override formats = ['simple', ...RECORD_FORMATS] as const;
  static override usage = 'diff [options] [key]';
  static override examples = [
    '<%= config.bin %> diff /app/ --prefix --since 10m',
    '# What changed since revision 1200\n<%= config.bin %> diff /app/ --prefix --rev 1200',
    '# What a backup has that the cluster has not\n<%= config.bin %> diff --from backup.db --summary',
    '# Kubernetes objects\n<%= config.bin %> diff --from backup.db --namespace shop --kind deploy,svc',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: Input): Promise<void> {
    const { flags, given } = input;
    requireAtMostOne(given, ['since', 'time'], ['since', 'rev']);
    const keys = chosenKeys(input);
    const sides = await sidesOf(flags, keys.rest);
    const format = this.requireFormat();
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const isDifferent = await this.#compare(sides, keys, flags, recordFormat).catch(
      (error: unknown) => {
        throw diffTrouble(error);
      },
    );
    if (isDifferent) throw new CommandFailure(EXIT_DIFFERENT);
  }

  async #compare(
    [left, right]: readonly [Side, Side],
    { key, isPrefix }: ReturnType<typeof chosenKeys>,
    flags: FlagValues<typeof FLAGS>,
    format: RecordFormat | undefined,
  ): Promise<boolean> {
    const { diffStates } = await import('../tools/read/diff.js');
    const prefix = argumentBytes(key);
    const selection = selectionOf(flags);
    const range = selection === undefined ? prefixRange(prefix) : selectionScope(selection);
    const decoding = await decodeOptions(flags);
    const input = { terminal: this.terminal, flags, format: this.format };
    const { request: older, wanted: early } = await stateRequest(left.names, input, left);
    const { request: newer, wanted: late } = await stateRequest(right.names, input, right);
    const [name, other] = left.names;
    // Two states in a directory of backups may come from two backups, even from two histories.
    const isStore = name !== undefined && other === undefined && (await needsUnpacking(name));
    const names = !isStore && isDeepStrictEqual(left.names, right.names) ? [older] : [older, newer];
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
      const compared = {
        prefix,
        isOneKey: !isPrefix,
        selection,
        decoding,
        comparesRevisions: flags.revisions,
      };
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

/**
 * @param states the arguments that name states, in place of `--from` and `--to`
 * @throws CommandFailure
 */
async function sidesOf(flags: Input['flags'], states: readonly string[]): Promise<[Side, Side]> {
  const { since } = periodOf(flags);
  const { from, to, rev, until } = flags;
  const time = flags.since || flags.time;
  if (since !== undefined && states.length > 1)
    throw badArguments('with --since, diff takes only one source');
  const places = Number(from.length > 0) + Number(to !== '') + states.length;
  if ((places === 0 && time === '' && rev === 0) || places > 2) {
    throw badArguments('diff needs one or two states to compare', {
      hint: '--since, --time, --rev or --from choose the first one',
    });
  }
  const [before, after = to || undefined] = from.length > 0 ? [from.at(-1), ...states] : states;
  const last = await sideOf(before, { rev, time });
  const left = { ...last, names: [...from.slice(0, -1), ...last.names] };
  const right = await sideOf(after, { rev: 0, time: until });
  const isSameSource =
    right.names.length === 0 &&
    (since !== undefined || to !== '' || (from.length > 0 && until !== ''));
  return [left, isSameSource ? { ...right, names: left.names } : right];
}

/** @throws CommandFailure */
async function sideOf(text: string | undefined, flags: StateFlags): Promise<Side> {
  const namesOf = (name: string | undefined): string[] => (name ? [name] : []);
  const [, name, revision] = AT_REVISION.exec(text ?? '') ?? [];
  if (revision !== undefined) {
    return {
      names: namesOf(name),
      state: { ...chosenState(flags, Number(revision)), revision: Number(revision) },
    };
  }
  const [, place, time = ''] = /^(.*?)@(@?[^@]*)$/s.exec(text ?? '') ?? [];
  // The name of a file may contain a time, too.
  if (!isMoment(time) || (await nodeFs.stat(`${place}@${time}`)) !== undefined) {
    return { names: namesOf(text), state: chosenState(flags) };
  }
  if (flags.time !== '') throw badArguments('@TIME excludes --time, --since and --until');
  return { names: namesOf(place), state: chosenState({ ...flags, time }) };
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
