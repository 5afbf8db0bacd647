import { valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure } from '../../cli/exit.js';
import { EntryDump } from '../../cli/logs/entry-dump.js';
import { entryJson, entryRow } from '../../cli/logs/entry-rows.js';
import { logFailure } from '../../cli/logs/log-failure.js';
import { chosenRevisions, REVISION_FLAGS, revisionsInLog } from '../../cli/logs/revision-range.js';
import { SEARCH_FLAGS, searchOf } from '../../cli/logs/search-flags.js';
import { searchFilter } from '../../tools/offline/logs/entry-search.js';
import { KeptSegments } from '../../tools/offline/logs/log-directory.js';
import { readEntries } from '../../tools/offline/logs/log-outline.js';
import { openWholeLog } from '../../tools/offline/logs/open-log.js';

const FLAGS = {
  ...SEARCH_FLAGS,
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
    'Prints the entries of a write-ahead log that write some keys, are of some kind, were sent by a user (if authentication was enabled), or made some revisions. The log contains no revisions, so --rev also reads the database beside it and finds only those that are not compacted. Also reads the log of a running member. Entries that were never committed are printed, too, and changes within a transaction even if it took the other branch. Exits with 1 if nothing is found.';
  static override usage = 'wal grep <data dir or WAL dir> [options]';
  static override examples = [
    '<%= config.bin %> wal grep default.etcd --key /app/config',
    '<%= config.bin %> wal grep default.etcd --prefix /app/ --kind delete_range,txn --user alice',
    '<%= config.bin %> wal grep default.etcd --rev 1200..1300',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = singleArgument(positionals, 'wal grep requires exactly one argument');
    const asJson = this.requireFormat('simple', 'json') === 'json';
    const passes = searchFilter(searchOf(flags));
    const range = chosenRevisions(flags);
    /** Maps the index of each wanted entry to its revision. Undefined unless revisions are given. */
    let revisions: ReadonlyMap<number, number> | undefined;
    const files = new KeptSegments(nodeFs);
    const dump = new EntryDump({
      terminal: this.terminal,
      write: (content) => this.write(content),
      asJson,
      entryText: (entry, content) => {
        const revision = revisions?.get(entry.index);
        if (!asJson) {
          const row = entryRow(entry, content).trimStart();
          return revision === undefined ? row : `${row}\trevision ${revision}`;
        }
        const json = entryJson(entry, content);
        return (revision === undefined ? json : json.number('revision', revision)).toString();
      },
      passes,
      endIndex: Number(flags['end-index']),
      decoder: '',
    });
    try {
      if (range !== undefined) revisions = await revisionsInLog(path, range);
      const { directory, outline } = await openWholeLog(
        nodeFs,
        files,
        path,
        Number(flags['start-index']),
      );
      await readEntries(files, directory, outline, (entry) =>
        revisions === undefined || revisions.has(entry.index) ? dump.take(entry) : undefined,
      );
      await dump.end();
    } catch (error) {
      const failure = logFailure(error, path);
      if (!(failure instanceof CommandFailure)) throw failure;
      const { message, hint } = failure;
      throw new CommandFailure(EXIT_TROUBLE, message, { cause: error, ...(hint && { hint }) });
    } finally {
      await dump.close();
      await files.close();
    }
    if (dump.count === 0) throw new CommandFailure(EXIT_NOTHING);
  }
}
