import { join } from 'node:path';
import { isError } from '../base/errors.js';
import { valueFlag } from '../base/flags/declaration.js';
import { humanizeBytes } from '../base/go-format.js';
import { isSystemError } from '../base/platform/errno.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import {
  acquireDirectoryLock,
  DirectoryLockedError,
} from '../base/platform/locks/directory-lock.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { OfflineCommand } from '../cli/bases/offline-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { fileFailure } from '../cli/file-failure.js';
import { argumentsOf, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { ProgressLine } from '../cli/terminal/progress-line.js';
import { ToolLogger } from '../cli/terminal/tool-log.js';
import {
  BackendOpenError,
  BboltError,
  ExportError,
  exportDataDirectory,
  RestoreError,
  WalError,
} from '../tools/files/export/export-data-directory.js';
import {
  EXPORT_TARGETS,
  type ExportedVersions,
  type ExportTarget,
} from '../tools/files/export/exported-versions.js';
import { requireLocalPath } from '../tools/files/remote-spelling.js';

const FLAGS = {
  ...MEMBER_FLAGS,
  'wal-dir': valueFlag(
    'string',
    '',
    "Path to the member's WAL directory, if it is outside the data directory",
  ),
  'target-version': valueFlag(
    'string',
    '',
    'Oldest etcd version that must be able to use the directory: 3.4, 3.5, 3.6 or 3.7 (default: the target of a running downgrade, else the cluster version if there are other members, else 3.5)',
  ),
};

/**
 * `export`, which only etcdkit has: converts an etcdkit data directory so that etcd can serve it.
 */
export default class Export extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Migrates a data directory from etcdkit to etcd';
  static override description =
    'Converts a data directory of etcdkit into a new one for etcd 3.4 or later. The server must be stopped. The result is the same member of the same cluster, with all keys, revisions, leases, users and roles. It is checked before it gets its final name; the old directory is not changed. A database that is known not to match its WAL is refused: salvage it instead.';
  static override knownAs = ['export --from=DATA_DIR --to=NEW_DIR => DATA_DIR NEW_DIR'];
  static override usage = 'export <data-dir> <output dir> [options]';
  static override examples = ['<%= config.bin %> export default.etcd for-etcd'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const positionals = argumentsOf(input);
    const [name, outputDirectory] = positionals;
    if (name === undefined || outputDirectory === undefined || positionals.length !== 2) {
      throw badArguments('export requires two arguments: <data-dir> <output dir>');
    }
    await requireLocalPath(outputDirectory);
    const target = given.has('target-version') ? targetOf(flags['target-version']) : undefined;
    const [dataDirectory = name] = await this.openMembers([name]);
    const walDirectory = flags['wal-dir'] || join(dataDirectory, 'member', 'wal');
    const progress = new ProgressLine(this.terminal, nodeClock, 'exporting');
    const logger = new ToolLogger(this.terminal, 'info', undefined, 'export.ts');
    logger.info('exporting data directory', { from: dataDirectory, to: outputDirectory });
    try {
      const { index, term, entries, bytes, versions } = await exportDataDirectory({
        fs: nodeFs,
        clock: nodeClock,
        logger,
        dataDirectory,
        name,
        walDirectory,
        outputDirectory,
        target,
        takeDirectory: acquireDirectoryLock,
        onProgress: (done, total) => progress.update(done, total),
      });
      progress.end();
      warnOfDropped(logger, versions);
      logger.info('exported data directory', {
        to: outputDirectory,
        'target-version': versions.target,
        'raft-index': index,
        'raft-term': term,
        'entries-behind': entries,
        size: humanizeBytes(bytes),
      });
    } catch (error) {
      throw exportFailure(error);
    } finally {
      progress.end();
    }
  }
}

function targetOf(text: string): ExportTarget {
  const target = EXPORT_TARGETS.find((known) => known === text);
  if (target !== undefined) return target;
  throw badArguments(`unknown --target-version "${text}": must be 3.4, 3.5, 3.6 or 3.7`);
}

/**
 * A member's data records the version of its cluster, and any downgrade that is in progress. The
 * export leaves out such a record if its version is newer than `--target-version`. This function
 * warns of that.
 */
function warnOfDropped(logger: ToolLogger, versions: ExportedVersions): void {
  const { target, droppedClusterVersion, droppedDowngrade } = versions;
  if (droppedClusterVersion !== undefined) {
    logger.warn(
      'left out the cluster version, which is newer than the target; export all members for this target and start them together, or downgrade the cluster first',
      { 'cluster-version': droppedClusterVersion, 'target-version': target },
    );
  }
  if (droppedDowngrade !== undefined) {
    logger.warn('left out the running downgrade, whose version is newer than the target', {
      'downgrade-version': droppedDowngrade,
      'target-version': target,
    });
  }
}

/** The errors whose messages are written for the user. */
const KNOWN_ERRORS = [
  DirectoryLockedError,
  ExportError,
  RestoreError,
  BackendOpenError,
  BboltError,
  WalError,
];

function exportFailure(error: unknown): unknown {
  const isKnown = KNOWN_ERRORS.some((known) => error instanceof known);
  if (isKnown && isError(error)) {
    return new CommandFailure(ExitCode.Error, error.message, { cause: error });
  }
  if (!isSystemError(error)) return error;
  return fileFailure(error.syscall ?? 'export', error.path ?? '', error);
}
