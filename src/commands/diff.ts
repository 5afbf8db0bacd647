import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag, type FlagValues, type ValueType, valueFlag } from '../base/flags/declaration.js';
import { parseFlagValue } from '../base/flags/flag-values.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { prefixFlag } from '../cli/args/grammar.js';
import { requireAtMostOne, sinceFlag, timeFlag } from '../cli/args/time-flags.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import {
  DECODE_FLAGS,
  decodeOptions,
  extendDecoding,
  hidesBookkeeping,
  MANAGED_FIELDS_FLAG,
  requireDecrypted,
} from '../cli/decoding/decode-flags.js';
import { CommandFailure } from '../cli/exit.js';
import { withNamedObject } from '../cli/kubernetes/named-object.js';
import {
  OBJECT_FLAGS,
  requireDecided,
  selectionOf,
  selectionScope,
} from '../cli/kubernetes/selection-flags.js';
import { RECORD_FORMATS, type RecordFormat, recordFormatOf } from '../cli/output/key-records.js';
import { diffTrouble, EXIT_DIFFERENT } from '../cli/read/diff-exit.js';
import { diffPrinter } from '../cli/read/diff-printer.js';
import {
  namesState,
  type Side,
  shareSource,
  sidesOf,
  withWalDirectories,
} from '../cli/read/diff-sides.js';
import { requireInferredKey } from '../cli/read/inferred-key.js';
import { keyOrSource, type ResolvedKeys } from '../cli/sources/key-or-source.js';
import { WAL_DIRS_FLAG } from '../cli/sources/member-places.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { printAnswer } from '../cli/sources/open-keys.js';
import { FROM_FLAG, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { stateRequest } from '../cli/sources/state-request.js';
import type { Selection } from '../tools/decoding/object-selector.js';
import { diffQuestion } from '../tools/read/diff-question.js';
import { prefixRange } from '../tools/sources/source.js';

/** A range is refused, because `history` includes the change of its first revision and git does not. */
const ONE_REVISION: ValueType<'int'> = {
  kind: 'int',
  read: (text) => {
    if (text.includes('..'))
      throw new Error('to compare two revisions, write --rev FIRST --to SECOND');
    return parseFlagValue.int(text);
  },
};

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
  ...MANAGED_FIELDS_FLAG,
  ...SOURCE_FLAGS,
  ...WAL_DIRS_FLAG,
  rev: valueFlag(ONE_REVISION, '0', 'the revision of the first state (default: the latest)'),
};

type Input = ParsedArguments<typeof FLAGS>;

/** `diff`, which only etcdkit has: compares keys between revisions, files and clusters. */
export default class Diff extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows how keys differ between revisions, snapshots and clusters';
  static override description =
    'Compares two states. --from names the first and --to the second; both default to the cluster. --rev and --time apply to the first, --until to the second, and a source may end with @REVISION or @TIME. --since compares two states of one source. etcd stores no times, so a time needs Kubernetes, "backup follow" or an etcdkit member.\n\nPrints a unified diff of the values; the lines of "-w jsonl" can be applied with "import", those of Kubernetes Secrets only if --show-secrets is given. Exits like diff: 0 if nothing differs, 1 if something differs, 2 after an error; and with 7 if a state may be incomplete.';
  static override knownAs = [
    'compare|cmp => --since 10m',
    'compare|cmp FIRST SECOND => --from FIRST --to SECOND',
    'diff|compare REV => --rev REV',
  ];
  static override formats = ['simple', ...RECORD_FORMATS] as const;
  static override usage = 'diff [options] [key]';
  static override examples = [
    '# What changed since revision 1200\n<%= config.bin %> diff /app/ --prefix --rev 1200',
    '# How the cluster differs from a backup\n<%= config.bin %> diff --from backup.db --summary',
    '# Needs times: Kubernetes, "backup follow" or an etcdkit member\n<%= config.bin %> diff /app/ --prefix --since 10m',
    '# Kubernetes objects\n<%= config.bin %> diff --from backup.db --namespace shop --kind deploy,svc',
    '<%= config.bin %> diff -n shop deployment/web --since 1h',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: Input): Promise<void> {
    const { flags, given } = input;
    requireAtMostOne(given, ['since', 'time'], ['since', 'rev']);
    // The first argument may name a Kubernetes object, as in `diff -n shop deployment/web`. An
    // argument with `@`, such as `backups/monday.db@12`, looks similar, but names a source at a
    // revision or time.
    const { selection, positionals } = input.positionals[0]?.includes('@')
      ? { selection: selectionOf(flags), positionals: input.positionals }
      : withNamedObject(selectionOf(flags), input.positionals);
    const isState = (word: string): boolean => selection !== undefined || namesState(word);
    const keys = { ...(await keyOrSource({ ...input, positionals }, 0, isState)), selection };
    const sides = await withWalDirectories(await sidesOf(flags, keys.rest), flags['wal-dir']);
    const format = this.requireFormat();
    const recordFormat = recordFormatOf(format);
    const isDifferent = await this.#compare(sides, keys, flags, recordFormat).catch(
      (error: unknown) => {
        throw diffTrouble(error);
      },
    );
    if (isDifferent) throw new CommandFailure(EXIT_DIFFERENT);
  }

  async #compare(
    [left, right]: readonly [Side, Side],
    keys: ResolvedKeys & { readonly selection: Selection | undefined },
    flags: FlagValues<typeof FLAGS>,
    format: RecordFormat | undefined,
  ): Promise<boolean> {
    const { terminal } = this;
    const { key, isPrefix, selection } = keys;
    const prefix = argumentBytes(key);
    const decoding = await decodeOptions(flags);
    const requestOf = (side: Side) => {
      const ofSide = { ...flags, 'wal-dir': side.walDirectory ?? '' };
      return stateRequest(side.names, { terminal, flags: ofSide, format: this.format }, side);
    };
    const older = await requestOf(left);
    const newer = await requestOf(right);
    const question = diffQuestion({
      scope: selection === undefined ? prefixRange(prefix) : selectionScope(selection),
      before: older.wanted,
      after: newer.wanted,
      prefix,
      isOneKey: !isPrefix,
      selection,
      decoding,
      comparesRevisions: flags.revisions,
      onNotice: noticesOn(terminal),
    });
    const isShared = await shareSource(left, right);
    const ends = (isShared ? [left, right] : [left]).map(({ state }) => state.revision ?? Infinity);
    // Two states of one store are opened separately, but often come from one backup.
    const shared = older.request?.location === newer.request?.location ? {} : undefined;
    const first = older.request && { ...older.request, shared, lastRevision: Math.max(...ends) };
    const second = isShared ? [] : [newer.request && { ...newer.request, shared }];
    const shown = extendDecoding(decoding, {
      hidesBookkeeping: hidesBookkeeping(this.parsedArguments, terminal.outIsTerminal),
    });
    const printer = diffPrinter({ terminal, format, decoding: shown, isSummary: flags.summary });
    const differences = await this.withSession(async (session) => {
      const reader = this.readerOf(session);
      const requireFound = await requireInferredKey(reader, keys, true);
      const counts = await printAnswer(reader, [first, ...second], question, printer);
      const count = counts.added + counts.removed + counts.changed;
      requireFound(count);
      return count;
    });
    requireDecrypted(decoding);
    if (selection !== undefined) requireDecided(selection);
    return differences > 0;
  }
}
