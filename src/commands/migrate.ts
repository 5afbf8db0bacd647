import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { parseGoInt } from '../base/flags/flag-values.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { compareReleases, type Release } from '../base/release.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { DatabaseCommand } from '../cli/bases/database-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { consoleLine, ToolLogger } from '../cli/terminal/tool-log.js';
import { migrateDataDirectory } from '../tools/files/members/migrate.js';

const FLAGS = {
  'data-dir': valueFlag('string', '', 'data directory of a stopped member'),
  'target-version': valueFlag(
    'string',
    '',
    'version of etcd that will open the directory, as X.Y; 3.5 or later',
  ),
  force: boolFlag(
    'if the conversion fails, record the version anyway; etcd may then misread the data',
  ),
};

const REQUIRED = ['data-dir', 'target-version'] as const;
/**
 * Milliseconds to wait for the lock on a member's files. Only under the name `etcdutl` is there a
 * flag for this, `--timeout`.
 */
const LOCK_TIMEOUT_MILLIS = 10_000;

/** `migrate` (etcd: etcdutl/etcdutl/migrate_command.go). */
export default class Migrate extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Migrates a data directory to another version of etcd';
  static override usage = 'migrate';
  static override examples = [
    '<%= config.bin %> migrate --data-dir default.etcd --target-version 3.6',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdutl'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const missing = REQUIRED.filter((name) => !this.parsedArguments.given.has(name));
    if (missing.length > 0) {
      const names = missing.map((name) => `"${name}"`).join(', ');
      throw new CommandFailure(ExitCode.Error, `required flag(s) ${names} not set`);
    }
    const target = targetVersion(flags['target-version']);
    const { timeout = LOCK_TIMEOUT_MILLIS } = this.parsedArguments.flags;
    await this.reading('migrating', () =>
      migrateDataDirectory(flags['data-dir'], {
        target,
        force: flags.force,
        logger: new ToolLogger(this.terminal, 'info', undefined, 'offline/migrate.ts', consoleLine),
        clock: nodeClock,
        // `--timeout` is a global flag of etcdutl, declared as a duration, so its value is a
        // number.
        lockTimeoutMillis: Number(timeout),
      }),
    );
  }
}

/**
 * Reads the numbers as etcdutl does, for the sake of its error texts.
 * @throws CommandFailure
 */
function targetVersion(text: string): Release {
  const parts = text.split('.');
  if (parts.length !== 2) {
    throw badArguments(`wrong target version format, expected "X.Y", got "${text}"`);
  }
  const [major = 0, minor = 0] = parts.map((part) => {
    try {
      return Number(parseGoInt(part, 10));
    } catch (error) {
      throw badArguments(`failed to parse target version: ${(error as Error).message}`);
    }
  });
  const target = { major, minor };
  if (compareReleases(target, { major: 3, minor: 5 }) < 0) {
    throw badArguments(`target version "${major}.${minor}" not supported. Minimal "3.5"`);
  }
  return target;
}
