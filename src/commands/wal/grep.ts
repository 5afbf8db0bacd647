import { boolFlag, type Flag, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { shownText } from '../../base/shown-key.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { type ChosenKeys, keysAfterSource } from '../../cli/args/grammar.js';
import { meansPrefix } from '../../cli/args/key-or-prefix.js';
import {
  momentOf,
  periodOf,
  requireAtMostOne,
  sinceFlag,
  timeFlag,
} from '../../cli/args/time-flags.js';
import { logSources } from '../../cli/backup/log-backups.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure } from '../../cli/exit.js';
import { type NamedSelection, withNamedObject } from '../../cli/kubernetes/named-object.js';
import { SELECTION_FLAGS, selectionOf } from '../../cli/kubernetes/selection-flags.js';
import { diffTrouble } from '../../cli/read/diff-exit.js';
import {
  keyOrSource,
  neitherFileNorKey,
  type ResolvedKeys,
} from '../../cli/sources/key-or-source.js';
import { LOG_FLAGS } from '../../cli/sources/log-flags.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { LOCATIONS } from '../../cli/sources/source-flags.js';
import { documentText, rowWithObjects } from '../../cli/wal/entry-documents.js';
import { EntryDump } from '../../cli/wal/entry-dump.js';
import { logPaths, withLog } from '../../cli/wal/log-reading.js';
import { chosenRevisions, REVISION_FLAGS } from '../../cli/wal/revision-range.js';
import { entryKindsOf, SEARCH_FLAGS, searchOf } from '../../cli/wal/search-flags.js';
import { printWal } from '../../cli/wal/view/print-entries.js';
import { lastOf, showsSummary, VIEW_FLAGS } from '../../cli/wal/view-flags.js';
import { OUTCOME_KINDS, type OutcomeKind } from '../../storage/offline/outcome-kinds.js';
import { SeveralRegistriesError } from '../../tools/decoding/object-selector.js';
import { nothingSelected } from '../../tools/decoding/selection-matches.js';
import { type GrepRequest, LogGrep } from '../../tools/read/wal-view/log-grep.js';

const FLAGS = {
  ...SEARCH_FLAGS,
  key: { ...SEARCH_FLAGS.key, hidden: true },
  ...MEMBER_FLAGS,
  from: valueFlag(
    LOCATIONS,
    '',
    'the data directory, WAL directory, file or archive to read; repeat it for a directory or bucket of backups that have its times',
    { aliases: ['data-dir'] },
  ),
  ...VIEW_FLAGS,
  ...SELECTION_FLAGS,
  kind: valueFlag(
    'strings',
    '',
    `${SEARCH_FLAGS.kind.description}; or Kubernetes objects of some kinds, spelled as for kubectl`,
  ),
  outcome: valueFlag('strings', '', `entries with these outcomes: ${OUTCOME_KINDS.join(', ')}`),
  'only-matching': boolFlag('print only the matching operations of a transaction'),
  ...DECODE_FLAGS,
  ...REVISION_FLAGS,
  since: sinceFlag('entries whose requests were sent after this time'),
  until: timeFlag('entries whose requests were sent before this time'),
  time: timeFlag('search the WAL as it was at this time, like --until'),
  'start-index': valueFlag('uint', '0', 'index of the first entry to read'),
  'end-index': valueFlag('uint', String(2n ** 64n - 1n), 'index before which to stop'),
  ...LOG_FLAGS,
};

/** The command line, with only the log in `from`. */
type Input = ParsedArguments<Omit<typeof FLAGS, 'from'> & { from: Flag<'string'> }>;

/** Exit code if nothing was found, as for grep. */
const EXIT_NOTHING = 1;

const USER_NOTE = 'a WAL has no reads, and names users only while authentication is enabled';

/** `wal grep`, which only etcdkit has: finds entries of a write-ahead log. */
export default class WalGrep extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Finds the WAL entries that changed a key';
  static override description =
    'Prints the WAL entries selected by key, value, kind, user (if authentication was enabled), revision or time (in a WAL of etcdkit, under Kubernetes, or with the backups that --from or the context names). The expiry or revocation of a lease counts as a write of its keys. Each has its outcome, for which the database beside the WAL is read too. Entries that a later leader overwrote are printed only with --outcome not-committed. Several files are given as arguments, in place of --from. Also reads the WAL of a running member, and skips corrupt records. A terminal gets one readable line for each entry. In a pipe or with --full, Kubernetes objects are shown as YAML below their entries, and --namespace, --kind and --name select them. Exits with 1 if nothing is found, and with 7 if a part of the WAL cannot be read.';
  static override knownAs = ['wal find|search|blame'];
  static override formats = ['simple', 'json', 'k8s', 'yaml'] as const;
  static override hasNumericIds = true;
  static override usage = 'wal grep [options] [key] --from <data dir, WAL dir or file>';
  static override examples = [
    '<%= config.bin %> wal grep /app/config --from default.etcd',
    '<%= config.bin %> wal grep /app/ --prefix --from default.etcd --kind delete_range --user alice',
    '<%= config.bin %> wal grep --from default.etcd --value db.example.com --only-matching',
    '<%= config.bin %> wal grep --from default.etcd --since 14:00 --until 14:05',
    '<%= config.bin %> wal grep /app/config --from default.etcd --from /backups --since 1h',
    '<%= config.bin %> wal grep --from default.etcd --outcome refused',
    '<%= config.bin %> wal grep --from default.etcd --rev 1200..1300',
    '# Kubernetes objects\n<%= config.bin %> wal grep --from /var/lib/etcd --namespace shop --kind deploy --name web',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(typed: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { terminal } = this;
    const { log: from, backups } = await logSources(
      typed.flags.from,
      this.parsedArguments,
      terminal,
    ).catch((error: unknown) => {
      throw grepFailure(error);
    });
    const flags = { ...typed.flags, from };
    const input: Input = { ...typed, flags };
    const { selection, positionals } = objectsOf(input);
    const keys = await keysOf({ ...input, positionals });
    const format = this.requireFormat();
    const request = requestOf(input, keys, selection);
    if (selection !== undefined && flags.kind.includes('lease')) {
      throw badArguments("--kind lease could be etcd's leases or those of Kubernetes", {
        hint: `for Kubernetes:  --kind leases\nfor etcd:        --kind ${entryKindsOf('lease').join()}`,
      });
    }
    const write = (content: string | Uint8Array) => this.write(content);
    try {
      const paths = logPaths(await this.openMembers(keys.rest), 'wal grep');
      const grep = new LogGrep(request, showsSummary(input, format, terminal));
      const decoding = await decodeOptions(flags);
      const entryText =
        documentText(format, decoding) ?? rowWithObjects(decoding, request.revisions !== undefined);
      const reading = { ...flags, onRecord: grep.onRecord };
      await withLog(terminal, write, paths, reading, async (log, display) => {
        const output = { terminal, write: display.write, listsFields: flags.fields };
        const dump = new EntryDump({ ...output, asJson: format === 'json', entryText, decoding });
        const { count, limits, objects } = await grep
          .run(nodeFs, log, {
            decoding,
            backups,
            findOutcomes: () => display.outcomesOf(log),
            onNotice: (line) => display.tell(`${line}\n`),
            onMatch: (entry, content) => dump.take(entry, content),
            onSummary: (view, matches) => printWal(view, matches, output),
          })
          .finally(() => dump.close());
        display.requireComplete(limits);
        requireDecrypted(decoding);
        if (count > 0) return;
        if (keys.isInferred) throw neitherFileNorKey(keys);
        const key = keys.key || flags.key;
        const where = `${key && `and the key ${shownText(key)} `}in the entries that were searched`;
        if (objects) throw new NothingFound(EXIT_NOTHING, nothingSelected(objects, where).message);
        if (flags.user !== '') terminal.error(`Note: ${USER_NOTE}\n`);
        throw new NothingFound(EXIT_NOTHING);
      });
    } catch (error) {
      throw grepFailure(error);
    }
  }
}

/** The key follows the source, if that is an argument. */
async function keysOf(input: Input): Promise<ResolvedKeys> {
  const { flags, positionals } = input;
  if (flags.from === '') return keyOrSource(input, Math.max(1, positionals.length - 1));
  const keys = keysAfterSource(input, flags.from);
  return { ...keys, isPrefix: meansPrefix(keys.key, keys.isPrefix), isInferred: false };
}

/**
 * `--kind` takes kinds of entries, such as `put`, and kinds of Kubernetes objects, such as `pod`. A
 * word that can be both, such as `lease`, means entries, unless objects are selected too.
 */
function isOfEntries(word: string): boolean {
  return entryKindsOf(word).length > 0;
}

/**
 * Returns the selected Kubernetes objects, and the other arguments. An object is named in the place
 * of the key, which follows the source if that is an argument.
 */
function objectsOf({ flags, positionals }: Input): NamedSelection {
  const selection = selectionOf({
    ...flags,
    kind: flags.kind.filter((word) => !isOfEntries(word)),
  });
  const at = flags.from === '' ? Math.max(1, positionals.length - 1) : 0;
  return withNamedObject(selection, positionals, at);
}

/** @throws CommandFailure if the flags are wrong */
function requestOf(
  { flags, given }: Input,
  keys: ChosenKeys,
  selection: GrepRequest['selection'],
): GrepRequest {
  const search = searchOf({ ...flags, kind: flags.kind.filter(isOfEntries).join() }, keys);
  const revisions = chosenRevisions(flags);
  requireAtMostOne(given, ['until', 'time']);
  const { since, until = momentOf(flags.time, '--time') } = periodOf(flags);
  return {
    search,
    selection,
    revisions,
    period: { since, until },
    outcomeKinds: flags.outcome.map(outcomeKindOf),
    range: { from: Number(flags['start-index']), to: Number(flags['end-index']) - 1 },
    onlyMatching: flags['only-matching'],
    last: lastOf({ flags, given }),
  };
}

class NothingFound extends CommandFailure {}

/** As with grep, the exit code 1 means that nothing was found, so no error may have it. */
function grepFailure(error: unknown): unknown {
  if (error instanceof SeveralRegistriesError) return badArguments(error.message);
  return error instanceof NothingFound ? error : diffTrouble(error);
}

/** @throws CommandFailure */
function outcomeKindOf(name: string): OutcomeKind {
  const kind = OUTCOME_KINDS.find((each) => each === name.replace(/[_ ]/, '-'));
  if (kind !== undefined) return kind;
  throw badArguments(`unknown --outcome ${name}; valid values: ${OUTCOME_KINDS.join(', ')}`);
}
