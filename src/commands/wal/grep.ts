import { valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../cli/exit.js';
import {
  nothingSelected,
  SELECTION_FLAGS,
  selectionOf,
} from '../../cli/kubernetes/selection-flags.js';
import { EntryDump, type EntryText } from '../../cli/logs/entry-dump.js';
import { entryJson } from '../../cli/logs/entry-rows.js';
import { logFailure } from '../../cli/logs/log-failure.js';
import { chosenRevisions, REVISION_FLAGS, revisionsInLog } from '../../cli/logs/revision-range.js';
import { entryKindsOf, SEARCH_FLAGS, searchOf } from '../../cli/logs/search-flags.js';
import type { OutputFormat } from '../../cli/printers/output-format.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import {
  type ObjectSelector,
  SeveralRegistriesError,
} from '../../tools/kubernetes/object-selector.js';
import { readEntries } from '../../tools/offline/logs/dump-outline.js';
import { searchFilter } from '../../tools/offline/logs/entry-search.js';
import { KeptSegments } from '../../tools/offline/logs/log-directory.js';
import { openWholeLog } from '../../tools/offline/logs/open-log.js';

const FLAGS = {
  ...SEARCH_FLAGS,
  ...SELECTION_FLAGS,
  kind: valueFlag(
    'strings',
    '',
    `${SEARCH_FLAGS.kind.description}; or Kubernetes objects of some kinds, spelled as for kubectl`,
  ),
  ...DECODE_FLAGS,
  ...REVISION_FLAGS,
  'start-index': valueFlag('uint', '0', 'index of the first entry to read'),
  'end-index': valueFlag('uint', String(2n ** 64n - 1n), 'index before which to stop'),
};

/** Exit code if nothing was found, as for grep. */
const EXIT_NOTHING = 1;
/** Exit code after an error, as for grep. */
const EXIT_TROUBLE = 2;

/** `wal grep`, which only etcdkit has: finds entries of a write-ahead log. */
export default class WalGrep extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Finds the entries of a write-ahead log that changed a key';
  static override description =
    'Prints the entries of a write-ahead log that write some keys, are of some kind, were sent by a user (if authentication was enabled), or made some revisions. The log contains no revisions, so --rev also reads the database beside it and finds only those that are not compacted. Also reads the log of a running member. Entries that were never committed are printed, too, and changes within a transaction even if it took the other branch. Kubernetes objects are shown as YAML below their entries, and --namespace, --kind and --name select them. Exits with 1 if nothing is found.';
  static override usage = 'wal grep <data dir or WAL dir> [options]';
  static override examples = [
    '<%= config.bin %> wal grep default.etcd --key /app/config',
    '<%= config.bin %> wal grep default.etcd --prefix /app/ --kind delete_range,txn --user alice',
    '<%= config.bin %> wal grep default.etcd --rev 1200..1300',
    '# Kubernetes objects\n<%= config.bin %> wal grep /var/lib/etcd --namespace shop --kind deploy --name web',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = singleArgument(positionals, 'wal grep requires exactly one argument');
    const format = this.requireFormat('simple', 'json', 'k8s', 'yaml');
    // A word that names kinds of entries, such as `lease`, does not name Kubernetes objects.
    const isOfEntries = (word: string) => entryKindsOf(word).length > 0;
    const search = searchOf({ ...flags, kind: flags.kind.filter(isOfEntries).join() });
    const kind = flags.kind.filter((word) => !isOfEntries(word));
    const selection = selectionOf({ ...flags, kind });
    const range = chosenRevisions(flags);
    const files = new KeptSegments(nodeFs);
    let dump: EntryDump | undefined;
    let objects: ObjectSelector | undefined;
    try {
      const decoding = await decodeOptions(flags);
      /** Maps the index of each wanted entry to its revision. */
      const revisions = range && (await revisionsInLog(path, range));
      const start = Number(flags['start-index']);
      const { directory, outline } = await openWholeLog(nodeFs, files, path, start);
      if (selection !== undefined) {
        const { selectorOfLog } = await import('../../cli/logs/log-selector.js');
        objects = await selectorOfLog(path, selection, decoding, (take) =>
          readEntries(files, directory, outline, take),
        );
      }
      dump = new EntryDump({
        terminal: this.terminal,
        write: (content) => this.write(content),
        asJson: format === 'json',
        entryText: await entryTextOf(format, decoding, revisions),
        passes: searchFilter({ ...search, objects }),
        endIndex: Number(flags['end-index']),
        decoder: '',
      });
      await readEntries(files, directory, outline, (entry) =>
        revisions === undefined || revisions.has(entry.index) ? dump?.take(entry) : undefined,
      );
      await dump.end();
      requireDecrypted(decoding);
    } catch (error) {
      if (error instanceof SeveralRegistriesError) throw badArguments(error.message);
      const failure = toolFailure(logFailure(error, path));
      if (!(failure instanceof CommandFailure)) throw failure;
      const { message, hint, exitCode } = failure;
      if (exitCode === ExitCode.BadArguments) throw failure;
      throw new CommandFailure(EXIT_TROUBLE, message, { cause: error, ...(hint && { hint }) });
    } finally {
      await dump?.close();
      await files.close();
    }
    if (dump.count > 0) return;
    const where = 'in the entries that were searched';
    throw new CommandFailure(EXIT_NOTHING, objects && nothingSelected(objects, where).message);
  }
}

async function entryTextOf(
  format: OutputFormat,
  decoding: DecodeOptions,
  revisions: ReadonlyMap<number, number> | undefined,
): Promise<EntryText> {
  const documents = await import('../../cli/logs/entry-documents.js');
  if (format === 'k8s') return documents.kubernetesEntryText(decoding);
  return (entry, content) => {
    const revision = revisions?.get(entry.index);
    if (format === 'simple') {
      const { row, objects } = documents.rowWithObjects(entry, content, decoding);
      return `${row.trimStart()}${revision === undefined ? '' : `\trevision ${revision}`}${objects}`;
    }
    const json = entryJson(entry, content);
    const line = (revision === undefined ? json : json.number('revision', revision)).toString();
    return format === 'json' ? line : documents.jsonDocument(line, decoding);
  };
}
