import { etcdkitLine } from '../base/command-variables.js';
import { valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../base/shortfall.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { OfflineCommand } from '../cli/bases/offline-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { progressDisplay } from '../cli/reading.js';
import { salvageJson, salvageText } from '../cli/salvage/salvage-report.js';
import { argumentsOf, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { memberPlaces, WAL_DIRS_FLAG } from '../cli/sources/member-places.js';
import { namedSource } from '../cli/sources/named-source.js';
import { UNPACK_FLAGS } from '../cli/sources/source-flags.js';
import { undoneBySignals } from '../cli/terminal/interruption.js';
import { installCommand, startCommand } from '../tools/doctor/advice.js';
import { alarmWarnings } from '../tools/files/database/stored-alarms.js';
import {
  type SalvageFormat,
  type SalvageOptions,
  type SalvageReport,
  salvageMember,
  salvageShortfalls,
} from '../tools/salvage/salvage-member.js';
import { type SourceRequest, withSource } from '../tools/sources/open/open-source.js';

const FORMATS = ['etcd', 'etcdkit', 'snapshot'] as const;

const FLAGS = {
  to: valueFlag('string', '', 'data directory or snapshot file to create', {
    ifRepeated: 'refuse',
  }),
  ...WAL_DIRS_FLAG,
  name: valueFlag(
    'string',
    '',
    'member whose name and peer URL the result gets (default: that of the first directory)',
  ),
  backup: valueFlag(
    'string',
    '',
    'an older snapshot of the cluster, or a directory or bucket of backups; it confirms, corrects and fills in the rows of the members',
    { ifRepeated: 'refuse' },
  ),
  format: valueFlag(
    'string',
    '',
    'etcd (a data directory for etcd and etcdkit), etcdkit (one that needs no import) or snapshot (default: snapshot if --to ends with .db, otherwise etcd)',
    { values: FORMATS },
  ),
  ...MEMBER_FLAGS,
  ...UNPACK_FLAGS,
};

/** `salvage`, which only etcdkit has: makes a new member from the remains of a damaged one. */
export default class Salvage extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Recovers the latest possible state from a corrupt member';
  static override description =
    "Builds a new data directory or a snapshot from a stopped member's database or its intact pages, from snapshots that it has received or an older backup, and from its WAL. It compares every copy of every key, also between several members of one cluster, and never changes their files.\n\nReports how many keys are confirmed, unchecked and doubtful, and names the doubtful and the lost ones; exits with 0 only if no loss was found. If other members of the cluster are healthy, replace the member instead.";
  static override knownAs = ['repair|recover|rescue DATA_DIR => DATA_DIR --to NEW_DIR'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'salvage <data dir>... --to <new data dir or file>';
  static override examples = [
    '<%= config.bin %> salvage default.etcd --to salvaged.etcd',
    '# With an older backup, into a snapshot\n<%= config.bin %> salvage default.etcd --backup backup.db --to salvaged.db',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override writesToPath = true;
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const paths = await this.openMembers(argumentsOf(input));
    const [place, ...others] = await memberPlaces(paths, flags['wal-dir']);
    if (place === undefined)
      throw badArguments('salvage requires the data directory of a stopped member, or of several');
    const { to, backup: name } = flags;
    if (to === '') throw badArguments('salvage requires --to, the directory or file to create');
    const output = this.requireFormat();
    const format = formatOf(flags.format, to);
    const { terminal } = this;
    const options: SalvageOptions = {
      fs: nodeFs,
      ...place,
      others,
      name: flags.name,
      to,
      format,
      onProgress: progressDisplay(terminal, output),
    };
    const report =
      name === ''
        ? await salvage(options)
        : await salvageWithBackup(
            options,
            namedSource(name, { terminal, flags: { ...flags, 'wal-dir': '' }, format: output }),
          );
    const { home } = report;
    const directory = home && { path: home.dataDirectory, walDirectory: home.walDirectory };
    const fits = format === 'etcd' || format === report.program;
    const isInPlace = directory !== undefined && this.typedPath(directory.path) === directory.path;
    const install =
      directory && isInPlace && fits ? installCommand(to, directory, home) : undefined;
    const run = {
      from: place.dataDirectory,
      to,
      format,
      install,
      command: nextCommand(report, to, format),
    };
    await this.write(output === 'json' ? salvageJson(report, run) : salvageText(report, run));
    terminal.error(alarmWarnings(report.alarms));
    requireNoShortfall(salvageShortfalls(report));
  }
}

function formatOf(given: string, to: string): SalvageFormat {
  if (given === '') return to.endsWith('.db') ? 'snapshot' : 'etcd';
  const format = FORMATS.find((each) => each === given);
  if (format !== undefined) return format;
  throw badArguments(`unknown --format "${given}": use etcd, etcdkit or snapshot`);
}

async function salvage(options: SalvageOptions): Promise<SalvageReport> {
  return undoneBySignals((signal) => salvageMember({ ...options, signal }));
}

/**
 * Opens the backup as database files, and runs the salvage. If changes were stored after the full
 * backup, the salvage needs both states, because only the full backup tells which entries of the
 * log it has.
 */
function salvageWithBackup(
  options: SalvageOptions,
  request: SourceRequest,
): Promise<SalvageReport> {
  return withSource(request, async (latest) => {
    const [name, path] = [latest.name, await latest.path()];
    const { manifest, revision = 0 } = latest.backup ?? {};
    if (manifest === undefined || revision <= manifest.revision) {
      return salvage({ ...options, backup: { name, path } });
    }
    const [state, extended] = [{ revision: manifest.revision }, { path }];
    return withSource({ ...request, state, onNotice: undefined }, async (full) =>
      salvage({ ...options, backup: { name, path: await full.path(), extended } }),
    );
  });
}

function nextCommand(
  { member, program }: SalvageReport,
  to: string,
  format: SalvageFormat,
): string {
  if (format === 'snapshot') {
    return etcdkitLine(['snapshot', 'restore', to, '--data-dir=DATA_DIR']);
  }
  return startCommand({ path: to, program: format === 'etcdkit' ? format : program }, member);
}
