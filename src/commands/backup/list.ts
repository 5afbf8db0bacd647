import { boolFlag } from '../../base/flags/declaration.js';
import { humanizeBytes } from '../../base/go-format.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { singleArgument } from '../../cli/frame/args/argument-count.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { OfflineCommand } from '../../cli/frame/bases/offline-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import { columns } from '../../cli/output/columns.js';
import type { CatalogEntry } from '../../tools/backup/catalog.js';
import { keyText, problemOf } from '../../tools/backup/manifest.js';
import type { Chain } from '../../tools/backup/segments/chain.js';

const FLAGS = {
  spans: boolFlag('list only the spans of revisions and times that can be restored'),
};

const COLUMNS = ['NAME', 'AGE', 'SIZE', 'REVISION', 'KEYS', 'LAST CHECK'];
/** This column is shown only if changes were stored after a backup. */
const CHANGES_COLUMN = 'CHANGES UNTIL';

/** The units for showing an age, largest first, with their lengths in seconds. */
const AGE_UNITS = [
  ['d', 24 * 60 * 60],
  ['h', 60 * 60],
  ['m', 60],
] as const;

/** `backup list`, which only etcdkit has: lists backups. */
export default class BackupList extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Lists backups with their age, size and last check';
  static override description =
    'Lists the backups in a directory or bucket, oldest first: how old and how large they are, what they contain, and when they last passed a check (backup verify) or a drill (backup verify --drill). If backup follow has stored changes, also shows the spans of revisions and times that can be restored, the gaps between them, and the key that each needs. Warns where the cluster has lost its data, was restored or was emptied, and names the last backup before that. Reads only the manifests.';
  static override knownAs = [
    'backups|snapshots',
    'snapshots|backups [-r|--repo=DIR] => DIR',
    'backup snapshots|status|get',
    'snapshot list',
    'backup list -r|--repo|--from|--to=DIR => DIR',
  ];
  static override formats = ['simple', 'json', 'table'] as const;
  static override usage = 'backup list <directory or bucket URL>';
  static override examples = ['<%= config.bin %> backup list backups'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = singleArgument(positionals, 'backup list requires exactly one argument');
    const format = this.requireFormat();
    const { backupFailure } = await import('../../cli/backup/backup-failure.js');
    const { openStore } = await import('../../tools/backup/open-store.js');
    const { clockWarning, readInventory } = await import('../../tools/backup/inventory.js');
    const { changesOf } = await import('../../tools/backup/segments/stored-changes.js');
    const { spanJson, spansText } = await import('../../cli/backup/span-report.js');
    const { changeText, historyChanges } = await import('../../tools/backup/history-change.js');
    const { clustersWarning } = await import('../../tools/backup/succession.js');
    const read = async () => {
      const store = await openStore(path);
      const inventory = await readInventory(store);
      if (inventory.entries.length === 0) {
        const { noBackups } = await import('../../tools/backup/no-backups.js');
        const { message, isUnused } = await noBackups(path, store);
        if (!isUnused) throw new CommandFailure(ExitCode.Error, message);
        this.terminal.error(`Warning: ${message}\n`);
      }
      const breaks = historyChanges(inventory.chains);
      for (const text of [
        ...breaks.map((each) => changeText(store, each)),
        clustersWarning(inventory.chains),
        clockWarning(inventory),
      ]) {
        if (text !== undefined) this.terminal.error(`Warning: ${text}\n`);
      }
      return { ...inventory, breaks };
    };
    const { entries, chains, spans, breaks, nowMillis } = await read().catch((error: unknown) => {
      throw backupFailure(error);
    });
    const byName = new Map(chains.map((chain) => [chain.manifest.name, chain]));
    const changesAfter = ({ name }: CatalogEntry) => {
      const chain = byName.get(name);
      return chain && changesOf(chain.restorable ?? chain);
    };
    if (format === 'json') {
      const entryJson = (entry: CatalogEntry): object => {
        const found = breaks.find(({ after }) => after.name === entry.name);
        const history_change = found && { kind: found.kind, last_backup_before: found.before.name };
        const restorable = byName.get(entry.name)?.restorable !== undefined;
        return { ...jsonOf(entry), changes: changesAfter(entry), history_change, restorable };
      };
      for (const json of flags.spans
        ? spans.map((span) => spanJson(span, nowMillis))
        : entries.map(entryJson)) {
        await this.write(`${JSON.stringify(json)}\n`);
      }
      return;
    }
    const { table } = await import('../../cli/output/table-printer.js');
    const layout = (heads: string[], rows: string[][]): string =>
      format === 'table' ? table(heads, rows).toString() : columns([heads, ...rows]);
    if (flags.spans) return this.write(spansText(spans, nowMillis, layout));
    const isFollowed = chains.some(({ stored }) => stored.length > 0);
    const hasKeys = chains.some(({ manifest }) => manifest.key_ids !== undefined);
    const rows = entries.map((entry) => [
      ...cells(entry, byName.get(entry.name), nowMillis),
      ...(isFollowed ? [changesAfter(entry)?.until ?? ''] : []),
      ...(hasKeys ? [entry.manifest instanceof Error ? '' : keyText(entry.manifest)] : []),
    ]);
    const heads = [
      ...COLUMNS,
      ...(isFollowed ? [CHANGES_COLUMN] : []),
      ...(hasKeys ? ['KEY'] : []),
    ];
    await this.write(layout(heads, rows));
    if (isFollowed) await this.write(`\n${spansText(spans, nowMillis, layout)}`);
  }
}

function jsonOf({ name, manifest }: CatalogEntry): object {
  return manifest instanceof Error ? { name, problem: manifest.message } : manifest;
}

function cells({ name, manifest }: CatalogEntry, chain: Chain | undefined, now: number): string[] {
  if (manifest instanceof Error)
    return [
      name,
      '',
      '',
      '',
      '',
      `${manifest.refusal ? 'unreadable' : 'damaged'}: ${manifest.message}`,
    ];
  const { startedAt, file, revision, keys, verification } = manifest;
  const { verifiedAt, drilledAt } = verification;
  const problem = problemOf(manifest) ?? verification.changes_problem;
  const age = (time: string) => ageText(now - Date.parse(time));
  const passed = [
    ...(drilledAt === undefined ? [] : [`drilled ${age(drilledAt)} ago`]),
    ...(verifiedAt === undefined || verifiedAt === drilledAt
      ? []
      : [`verified ${age(verifiedAt)} ago`]),
  ].join(', ');
  const state = chain?.restorable === undefined ? 'archived' : passed || 'never';
  const check = problem === undefined ? state : `damaged: ${problem}`;
  return [name, age(startedAt), humanizeBytes(file.bytes), String(revision), String(keys), check];
}

/** Returns a duration in its largest unit. Times in the future have the age 0s. */
function ageText(millis: number): string {
  const seconds = Math.max(0, Math.floor(millis / 1000));
  const unit = AGE_UNITS.find(([, length]) => seconds >= length);
  return unit === undefined ? `${seconds}s` : `${Math.floor(seconds / unit[1])}${unit[0]}`;
}
