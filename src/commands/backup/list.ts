import { humanizeBytes } from '../../base/go-format.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { singleArgument } from '../../cli/frame/args/argument-count.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { OfflineCommand } from '../../cli/frame/bases/offline-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import { columns } from '../../cli/output/columns.js';
import type { CatalogEntry } from '../../tools/backup/catalog.js';
import { problemOf } from '../../tools/backup/manifest.js';

type NoFlags = Record<string, never>;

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
export default class BackupList extends OfflineCommand<NoFlags> {
  static override summary = 'Lists backups with their age, size and last check';
  static override description =
    'Lists the backups in a directory or bucket, oldest first: how old and how large they are, what they contain, and when they last passed a check (backup verify) or a drill (backup verify --drill). If backup follow has stored the changes since a backup, also shows until when. Warns where the cluster has lost its data, was restored or was emptied, and names the last backup before that. Reads only the manifests.';
  static override usage = 'backup list <directory or bucket URL>';
  static override examples = ['<%= config.bin %> backup list backups'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];

  protected override async execute({ positionals }: ParsedArguments<NoFlags>): Promise<void> {
    const path = singleArgument(positionals, 'backup list requires exactly one argument');
    const format = this.requireFormat('simple', 'json', 'table');
    const { backupFailure } = await import('../../cli/backup/backup-failure.js');
    const { openStore } = await import('../../tools/backup/open-store.js');
    const { readCatalog } = await import('../../tools/backup/catalog.js');
    const { storedChanges } = await import('../../tools/backup/segments/stored-changes.js');
    const { readChains } = await import('../../tools/backup/segments/recovery-plan.js');
    const { changeText, historyChanges } = await import('../../tools/backup/history-change.js');
    const read = async () => {
      const store = await openStore(path);
      const entries = await readCatalog(store);
      if (entries.length === 0) {
        const { noBackups } = await import('../../tools/backup/no-backups.js');
        const { message, isUnused } = await noBackups(path, store);
        if (!isUnused) throw new CommandFailure(ExitCode.Error, message);
        this.terminal.error(`Warning: ${message}\n`);
      }
      const manifests = entries.flatMap(({ manifest }) =>
        manifest instanceof Error ? [] : [manifest],
      );
      const breaks = historyChanges(await readChains(store, entries));
      for (const each of breaks) this.terminal.error(`Warning: ${changeText(store, each)}\n`);
      return { entries, breaks, changes: await storedChanges(store, manifests) };
    };
    const { entries, breaks, changes } = await read().catch((error: unknown) => {
      throw backupFailure(error);
    });
    if (format === 'json') {
      for (const entry of entries) {
        const later = changes.get(entry.name);
        const found = breaks.find(({ after }) => after.name === entry.name);
        const history_change = found && { kind: found.kind, last_backup_before: found.before.name };
        const json = { ...jsonOf(entry), changes: later, history_change };
        await this.write(`${JSON.stringify(json)}\n`);
      }
      return;
    }
    const now = nodeClock.wallMillis();
    const heads = changes.size === 0 ? COLUMNS : [...COLUMNS, CHANGES_COLUMN];
    const rows = entries.map((entry) => [
      ...cells(entry, now),
      ...(changes.size === 0 ? [] : [changes.get(entry.name)?.until ?? '']),
    ]);
    const { table } = await import('../../cli/output/table-printer.js');
    await this.write(format === 'table' ? table(heads, rows) : columns([heads, ...rows]));
  }
}

function jsonOf({ name, manifest }: CatalogEntry): object {
  return manifest instanceof Error ? { name, problem: manifest.message } : manifest;
}

function cells({ name, manifest }: CatalogEntry, now: number): string[] {
  if (manifest instanceof Error) return [name, '', '', '', '', `damaged: ${manifest.message}`];
  const { startedAt, file, revision, keys, verification } = manifest;
  const { verifiedAt, drilledAt } = verification;
  const problem = problemOf(manifest);
  const age = (time: string) => ageText(now - Date.parse(time));
  const passed = [
    ...(drilledAt === undefined ? [] : [`drilled ${age(drilledAt)} ago`]),
    ...(verifiedAt === undefined || verifiedAt === drilledAt
      ? []
      : [`verified ${age(verifiedAt)} ago`]),
  ].join(', ');
  const check = problem === undefined ? passed || 'never' : `damaged: ${problem}`;
  return [name, age(startedAt), humanizeBytes(file.bytes), String(revision), String(keys), check];
}

/** Returns a duration in its largest unit. Times in the future have the age 0s. */
function ageText(millis: number): string {
  const seconds = Math.max(0, Math.floor(millis / 1000));
  const unit = AGE_UNITS.find(([, length]) => seconds >= length);
  return unit === undefined ? `${seconds}s` : `${Math.floor(seconds / unit[1])}${unit[0]}`;
}
