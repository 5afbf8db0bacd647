import { valueFlag } from '../../base/flags/declaration.js';
import { humanizeBytes } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { decodeOptions, PROVIDER_CONFIG_FLAG } from '../../cli/decoding/decode-flags.js';
import { badArguments } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { chosenKeys, prefixFlag } from '../../cli/frame/args/grammar.js';
import { SourceCommand } from '../../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import { SELECTION_FLAGS, selectionOf } from '../../cli/kubernetes/selection-flags.js';
import { columns } from '../../cli/output/columns.js';
import { JsonObject } from '../../cli/output/go-json.js';
import { shownKey } from '../../cli/output/shown-value.js';
import { sourceOptions } from '../../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/sources/source-flags.js';
import { nothingSelected, requireKnownKinds } from '../../tools/decoding/selection-matches.js';
import type { DiskUsage, PrefixUsage } from '../../tools/files/keys/disk-usage.js';
import { type Source, withSource } from '../../tools/sources/open/open-source.js';

/** The values of `--by`. */
const GROUPINGS = ['prefix', 'kind', 'namespace'] as const;

const FLAGS = {
  by: valueFlag('string', 'prefix', 'group keys by prefix, or by Kubernetes kind or namespace', {
    values: GROUPINGS,
  }),
  prefix: prefixFlag('count all keys that begin with the key'),
  from: valueFlag(
    'string',
    '',
    'read this snapshot, backups, data directory, endpoint or context:NAME (default: the cluster)',
  ),
  depth: valueFlag('uint', '2', 'number of key parts by which keys are grouped'),
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  limit: valueFlag(
    'uint',
    '0',
    'maximum number of prefixes to show, largest first (0 to show all)',
  ),
  ...SELECTION_FLAGS,
  ...PROVIDER_CONFIG_FLAG,
  ...SOURCE_FLAGS,
};

/** `data du`, which only etcdkit has: shows the disk usage of keys by prefix. */
export default class DataDu extends SourceCommand<typeof FLAGS> {
  static override summary =
    'Shows the disk usage of keys by prefix, and how much space can be freed';
  static override description =
    'Shows for each prefix how many bytes are used by current values, by superseded values and by deleted keys, and how much space a defragmentation and a compaction would free. Reads a database file, a snapshot, a backup, a data directory, or a snapshot fetched from a running server. With `--by kind` or `--by namespace` it shows which resources or namespaces of Kubernetes fill the database. --namespace, --kind and --name count only some Kubernetes objects.';
  static override knownAs = [
    'df|size|usage|stats|bigkeys|count-objects',
    'memory usage|stats',
    'db size',
    '--bigkeys|--memkeys',
  ];
  static override formats = ['simple', 'json', 'table'] as const;
  static override usage = 'data du [options] [key]';
  static override examples = [
    '<%= config.bin %> data du --from default.etcd --depth 2',
    '<%= config.bin %> data du /app/ --prefix --from backup.db',
    '# Resources of Kubernetes\n<%= config.bin %> data du --from backup.db --by kind',
    '<%= config.bin %> data du --from backup.db --by namespace',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const { key, rest } = chosenKeys(input);
    const [name, surplus] = given.has('from') ? [flags.from, ...rest] : rest;
    if (surplus !== undefined) throw badArguments('data du reads one source');
    const format = this.requireFormat();
    if (flags.separator === '') throw badArguments('--separator must not be empty');
    const by = GROUPINGS.find((each) => each === flags.by);
    if (by === undefined) throw badArguments(`--by must be ${GROUPINGS.join(' or ')}`);
    for (const flag of ['depth', 'separator']) {
      if (by === 'prefix' || !given.has(flag)) continue;
      throw badArguments(`--${flag} cannot be used with --by ${by}`);
    }
    const source = sourceOptions({
      terminal: this.terminal,
      flags,
      format,
      state: chosenState(flags),
    });
    const { diskUsage } = await import('../../tools/files/keys/disk-usage.js');
    const { SelectionScan } = await import('../../tools/decoding/selection-scan.js');
    const selection = selectionOf(flags);
    const scan = selection && new SelectionScan(selection, await decodeOptions(flags));
    const measure = async (opened: Source): Promise<DiskUsage> => {
      const path = await opened.path();
      return this.reading('adding up', (onProgress) =>
        diskUsage(nodeFs, path, {
          prefix: latin1(key),
          separator: latin1(flags.separator),
          depth: Number(flags.depth),
          by: by === 'prefix' ? undefined : by,
          scan,
          onProgress,
        }),
      );
    };
    const usage = await (name === undefined
      ? this.withSession(async (session) => {
          const location = { name: session.endpoints.join(), client: await session.client() };
          return withSource(
            { ...source, location, callOptions: () => session.deadline() },
            measure,
          );
        })
      : this.withAnySource({ ...source, location: name }, measure));
    if (scan !== undefined) {
      const selected = scan.result();
      requireKnownKinds(selected);
      if (usage.prefixes.length === 0)
        throw nothingSelected(selected.selector, `in ${name ?? 'the cluster'}`);
    }
    const limit = flags.limit === 0n ? usage.prefixes.length : Number(flags.limit);
    const shown = usage.prefixes.slice(0, limit);
    if (format === 'json') {
      for (const each of shown) await this.write(`${prefixJson(each, flags.by)}\n`);
      await this.write(`${summaryJson(usage)}\n`);
      return;
    }
    const { table } = await import('../../cli/output/table-printer.js');
    const rows = [...shown, { ...usage.total, prefix: undefined }].map((row) => cells(row, by));
    const heading = [...AMOUNT_COLUMNS, flags.by.toUpperCase()];
    await this.write(
      format === 'table'
        ? table(heading, rows)
        : columns([heading, ...rows], { rightAligned: AMOUNT_COLUMNS.length }),
    );
    await this.write(summary(usage));
  }
}

const AMOUNT_COLUMNS = ['KEYS', 'LIVE', 'SUPERSEDED', 'DELETED'];

type Shown = Omit<PrefixUsage, 'prefix'> & { readonly prefix: string | undefined };

function cells({ prefix, live, superseded, deleted }: Shown, by: string): string[] {
  const isOther = by !== 'prefix' && prefix === '';
  const name =
    prefix === undefined
      ? 'total'
      : isOther
        ? '(other keys)'
        : shownKey(Buffer.from(prefix, 'latin1'));
  const sizes = [live, superseded, deleted].map(({ bytes }) => humanizeBytes(bytes));
  return [String(live.rows), ...sizes, name];
}

function summary(usage: DiskUsage): string {
  const { fileBytes, usedBytes, compactedBytes, revision, compactRevision } = usage;
  const compacted = compactRevision < 0 ? 'never compacted' : `compacted to ${compactRevision}`;
  return [
    `revision ${revision}, ${compacted}`,
    `file: ${humanizeBytes(fileBytes)}, in use: ${humanizeBytes(usedBytes)}`,
    `defrag would free about ${humanizeBytes(Math.max(0, fileBytes - usedBytes))}, compaction to ${revision} and defrag about ${humanizeBytes(Math.max(0, fileBytes - compactedBytes))}`,
    '',
  ].join('\n');
}

/** @param name the name of the JSON field that holds the prefix, kind or namespace */
function prefixJson({ prefix, ...usage }: PrefixUsage, name: string): string {
  const json = new JsonObject().requiredString(name, utf8(prefix));
  return amounts(json, usage).toString();
}

function summaryJson(usage: DiskUsage): string {
  const json = new JsonObject()
    .requiredNumber('depth', usage.depth)
    .requiredNumber('revision', usage.revision)
    .requiredNumber('compactRevision', usage.compactRevision)
    .requiredNumber('fileBytes', usage.fileBytes)
    .requiredNumber('usedBytes', usage.usedBytes)
    .requiredNumber('compactedBytes', usage.compactedBytes);
  return new JsonObject().raw('total', amounts(json, usage.total).toString()).toString();
}

function amounts(json: JsonObject, usage: Omit<PrefixUsage, 'prefix'>): JsonObject {
  return json
    .requiredNumber('keys', usage.live.rows)
    .requiredNumber('liveBytes', usage.live.bytes)
    .requiredNumber('supersededRows', usage.superseded.rows)
    .requiredNumber('supersededBytes', usage.superseded.bytes)
    .requiredNumber('deletedRows', usage.deleted.rows)
    .requiredNumber('deletedBytes', usage.deleted.bytes);
}

function latin1(text: string): string {
  return Buffer.from(text).toString('latin1');
}

function utf8(text: string): string {
  return Buffer.from(text, 'latin1').toString();
}
