import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import { shownText } from '../../base/shown-key.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { prefixFlag } from '../../cli/args/grammar.js';
import { SourceCommand } from '../../cli/bases/source-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { decodeOptions, PROVIDER_CONFIG_FLAG } from '../../cli/decoding/decode-flags.js';
import { badArguments } from '../../cli/exit.js';
import { directoryUsageText } from '../../cli/files/directory-usage-report.js';
import {
  diskUsageJsonLines,
  diskUsageSummary,
  diskUsageTable,
} from '../../cli/files/disk-usage-report.js';
import { groupingOf } from '../../cli/files/grouping.js';
import { withNamedObject } from '../../cli/kubernetes/named-object.js';
import { SELECTION_FLAGS, selectionOf } from '../../cli/kubernetes/selection-flags.js';
import { requireInferredKey } from '../../cli/read/inferred-key.js';
import { keyOrSource, type ResolvedKeys } from '../../cli/sources/key-or-source.js';
import { noticesOn, sourceOptions } from '../../cli/sources/named-source.js';
import { chosenState, FROM_FLAG, SOURCE_FLAGS } from '../../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../../cli/sources/state-request.js';
import { nothingSelected, requireKnownKinds } from '../../tools/decoding/selection-matches.js';
import { SelectionScan } from '../../tools/decoding/selection-scan.js';
import { type DiskUsage, diskUsage } from '../../tools/files/keys/disk-usage.js';
import { directoryUsage } from '../../tools/files/members/directory-usage.js';
import { storedShortfalls } from '../../tools/replay/latest/member-state.js';
import { type HeldState, heldState } from '../../tools/sources/open/held-state.js';
import { type Source, withSource } from '../../tools/sources/open/open-source.js';
import { ALL_KEYS } from '../../tools/sources/source.js';

/** The values of `--by`. */
const GROUPINGS = ['prefix', 'kind', 'namespace', 'key'] as const;
/** The default of `--limit` with `--by key`. */
const SHOWN_KEYS = 20;

const FLAGS = {
  by: valueFlag(
    'string',
    'prefix',
    'group by prefix, by single key, or by Kubernetes kind or namespace',
    {
      values: GROUPINGS,
    },
  ),
  prefix: prefixFlag('count all keys that begin with the key'),
  ...FROM_FLAG,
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
    'Shows for each prefix how many bytes are used by current values, by superseded values and by deleted keys, and how much space a defragmentation and a compaction would free. Reads a database file, a snapshot, a backup, a data directory, or a snapshot fetched from a running server. Of several --from, it measures the one that has the latest state, or that of --rev or --time. For a data directory, a terminal first shows what takes its space besides the database. `--by key` shows the 20 keys that take the most space with their history. With `--by kind` or `--by namespace` it shows which resources or namespaces of Kubernetes fill the database. --namespace, --kind and --name count only some Kubernetes objects.';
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
    '<%= config.bin %> data du --from backup.db --by key',
    '# By Kubernetes resource\n<%= config.bin %> data du --from backup.db --by kind',
    '<%= config.bin %> data du --from backup.db --by namespace',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const { selection, positionals } = withNamedObject(selectionOf(flags), input.positionals);
    const keys = await keyOrSource({ ...input, positionals }, 0, () => selection !== undefined);
    const { key, rest } = keys;
    if (rest.length > 1) throw badArguments('data du takes a key and an optional source');
    const names = [...new Set(sourceNames(flags.from, rest[0]))];
    const format = this.requireFormat();
    const by = groupingOf(GROUPINGS, flags, given);
    const { name, state } =
      names.length > 1
        ? await this.#heldState(names, flags)
        : { name: names[0], state: chosenState(flags) };
    const source = sourceOptions({ terminal: this.terminal, flags, format, state });
    const scan = selection && new SelectionScan(selection, await decodeOptions(flags));
    let shortfalls: readonly Shortfall[] = [];
    const measure = async (opened: Source): Promise<DiskUsage> => {
      const path = await opened.path();
      shortfalls = await storedShortfalls(nodeFs, path, opened.name);
      const measuring = this.reading('adding up', (onProgress) =>
        diskUsage(nodeFs, path, {
          prefix: latin1(key),
          separator: latin1(flags.separator),
          depth: Number(flags.depth),
          by: by === 'prefix' ? undefined : by,
          scan,
          onProgress,
        }),
      );
      const isForPerson = format !== 'json' && this.terminal.outIsTerminal;
      if (isForPerson && key === '' && selection === undefined)
        await this.#printDirectory(opened.name, measuring);
      return measuring;
    };
    const usage = await (name === undefined
      ? this.#withCluster(source, keys, measure)
      : this.withAnySource({ ...source, location: name }, measure));
    if (scan !== undefined) {
      const selected = scan.result();
      requireKnownKinds(selected);
      if (usage.prefixes.length === 0)
        throw nothingSelected(
          selected.selector,
          `${key && `and the prefix ${shownText(key)} `}in ${name ?? 'the cluster'}`,
        );
    }
    const most = by === 'key' && !given.has('limit') ? SHOWN_KEYS : Number(flags.limit);
    const limit = most === 0 ? usage.prefixes.length : most;
    if (format === 'json') {
      for (const line of diskUsageJsonLines(usage, by, limit)) await this.write(line);
    } else {
      await this.write(diskUsageTable(usage, by, limit, format));
      await this.write(diskUsageSummary(usage));
    }
    requireNoShortfall(shortfalls);
  }

  /** Sizes are those of one database. Of joined sources, it is the one with the chosen state. */
  async #heldState(names: readonly string[], flags: FlagValues<typeof FLAGS>): Promise<HeldState> {
    const { terminal, format } = this;
    const { request, wanted } = await stateRequest(names, { terminal, flags, format });
    let held: HeldState = { name: undefined, state: {} };
    await this.withKeys([request], ALL_KEYS, async ([source]) => {
      held = await heldState(source, wanted, { onNotice: noticesOn(terminal) });
    });
    const name = held.name ?? String(request?.location);
    terminal.error(`measuring ${withoutUrlSecrets(name)}\n`);
    return { ...held, name };
  }

  /** Accounts for all bytes of a data directory, even if its database cannot be read. */
  async #printDirectory(name: string, measuring: Promise<DiskUsage>): Promise<void> {
    // The caller reports the failure.
    const database = await measuring.catch(() => undefined);
    const usage = await directoryUsage(nodeFs, name);
    if (usage !== undefined)
      await this.write(`${directoryUsageText(name, usage, database, this.terminal.columns)}\n`);
  }

  /** Runs `work` with the cluster of `--endpoints` as the source, which is read as a snapshot. */
  #withCluster(
    options: ReturnType<typeof sourceOptions>,
    keys: ResolvedKeys,
    work: (source: Source) => Promise<DiskUsage>,
  ): Promise<DiskUsage> {
    return this.withSession(async (session) => {
      await requireInferredKey(this.readerOf(session), { ...keys, isPrefix: true });
      const location = { name: session.endpoints.join(), client: await session.client() };
      return withSource({ ...options, location, callOptions: () => session.deadline() }, work);
    });
  }
}

/**
 * Returns a string with one character for each UTF-8 byte of a text. `diskUsage` holds keys in that
 * form, so the prefix and the separator must have it too.
 */
function latin1(text: string): string {
  return Buffer.from(text).toString('latin1');
}
