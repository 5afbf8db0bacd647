import { boolFlag } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import { joinKeys, type KeyDifference } from '../../base/key-join.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { twoArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { SourceCommand } from '../../cli/bases/source-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure } from '../../cli/exit.js';
import { stateOfSource } from '../../cli/files/member-state.js';
import { JsonObject } from '../../cli/output/go-json.js';
import { diffTrouble, EXIT_DIFFERENT } from '../../cli/read/diff-exit.js';
import { sourceOptions } from '../../cli/sources/named-source.js';
import { UNPACK_FLAGS } from '../../cli/sources/source-flags.js';
import { type LiveEntry, liveEntries } from '../../tools/files/keys/live-entries.js';
import { commonRevision } from '../../tools/read/common-revision.js';
import type { Source } from '../../tools/sources/open/open-source.js';

const FLAGS = {
  revisions: boolFlag('also show keys that differ only in revisions or versions'),
  ...UNPACK_FLAGS,
};

/** Number of lines that are written together. */
const BATCH_LINES = 500;

/** `snapshot diff`, which only etcdkit has: compares the keys of two databases. */
export default class SnapshotDiff extends SourceCommand<typeof FLAGS> {
  static override summary =
    'Shows which keys differ between two snapshots, data directories or servers';
  static override description =
    'Shows which keys were added (+), removed (-) or changed (~) between two snapshots, backups, database files, data directories or running servers (of which a snapshot is fetched). Two members of one cluster are compared at the same revision, unless one has lost or gained writes. A key counts as changed if its value or lease differs. Exits like diff: 0 if nothing differs, 1 if something differs, 2 after an error; and with 7 if a data directory may lack its last changes.';
  static override formats = ['simple', 'json'] as const;
  static override hasNumericIds = true;
  static override usage = 'snapshot diff <before> <after>';
  static override examples = [
    '<%= config.bin %> snapshot diff before.db after.db',
    '<%= config.bin %> snapshot diff backup.db 127.0.0.1:2379',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const names = twoArguments(positionals, 'snapshot diff requires exactly two arguments');
    const format = this.requireFormat();
    const asJson = format === 'json';
    const options = sourceOptions({ terminal: this.terminal, flags, format });
    const counts = await this.withAnySource({ ...options, location: names[0] }, (before) =>
      this.withAnySource({ ...options, location: names[1] }, (after) =>
        this.#compare(before, after, asJson, flags.revisions),
      ),
    ).catch((error) => {
      throw diffTrouble(error);
    });
    if (counts.added + counts.removed + counts.changed > 0) {
      throw new CommandFailure(EXIT_DIFFERENT);
    }
  }

  /** Prints a line for each key that differs, and a summary. Returns the numbers of such keys. */
  async #compare(before: Source, after: Source, asJson: boolean, comparesRevisions: boolean) {
    const equality = comparesRevisions ? 'revisions' : 'lease';
    const counts = { added: 0, removed: 0, changed: 0 };
    const states = [await stateOfSource(before), await stateOfSource(after)] as const;
    const revision = await commonRevision(
      { source: before, path: states[0].path },
      { source: after, path: states[1].path },
    );
    await this.reading('comparing', async (onProgress) => {
      const entriesOf = async (source: Source, path: string) =>
        liveEntries(
          nodeFs,
          path,
          { temporary: await source.temporaryDirectory(), onProgress },
          revision,
        );
      const left = await entriesOf(before, states[0].path);
      const right = await entriesOf(after, states[1].path);
      let waiting: string[] = [];
      for await (const difference of joinKeys(left, right, equality)) {
        if (difference.kind === 'equal') continue;
        counts[difference.kind]++;
        waiting.push(asJson ? differenceJson(difference) : differenceText(difference));
        if (waiting.length < BATCH_LINES) continue;
        await this.write(`${waiting.join('\n')}\n`);
        waiting = [];
      }
      await this.write(`${[...waiting, summary(counts, asJson)].join('\n')}\n`);
    });
    requireNoShortfall(states.flatMap(({ shortfalls }) => shortfalls));
    return counts;
  }
}

function summary(
  counts: Readonly<Record<KeyDifference<LiveEntry>['kind'], number>>,
  asJson: boolean,
): string {
  const { added, removed, changed } = counts;
  if (!asJson) return `${added} added, ${removed} removed, ${changed} changed`;
  const json = new JsonObject()
    .requiredNumber('added', added)
    .requiredNumber('removed', removed)
    .requiredNumber('changed', changed);
  return new JsonObject().raw('summary', json.toString()).toString();
}

function differenceText(difference: KeyDifference<LiveEntry>): string {
  const key = quoteGo(Buffer.from(difference.key, 'latin1'));
  switch (difference.kind) {
    case 'added':
      return `+ ${key} (${entryText(difference.after)})`;
    case 'removed':
      return `- ${key} (${entryText(difference.before)})`;
    case 'changed':
      return `~ ${key} (${entryText(difference.before)} -> ${entryText(difference.after)})`;
  }
}

function entryText({ modRevision, version, valueBytes, lease }: LiveEntry): string {
  const attached = lease === 0n ? '' : `, lease ${lease.toString(16)}`;
  return `revision ${modRevision}, version ${version}, ${valueBytes} bytes${attached}`;
}

function differenceJson(difference: KeyDifference<LiveEntry>): string {
  const { kind, key } = difference;
  const json = new JsonObject()
    .requiredString('kind', kind)
    .raw('key', `"${Buffer.from(key, 'latin1').toString('base64')}"`);
  if (difference.kind !== 'added') json.raw('before', entryJson(difference.before));
  if (difference.kind !== 'removed') json.raw('after', entryJson(difference.after));
  return json.toString();
}

function entryJson(entry: LiveEntry): string {
  return new JsonObject()
    .requiredNumber('create_revision', entry.createRevision)
    .requiredNumber('mod_revision', entry.modRevision)
    .requiredNumber('version', entry.version)
    .number('lease', entry.lease)
    .requiredNumber('bytes', entry.valueBytes)
    .requiredString('sha256', Buffer.from(entry.valueHash, 'latin1').toString('hex'))
    .toString();
}
