import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { OfflineCommand } from '../../cli/bases/offline-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { fileFailure } from '../../cli/file-failure.js';
import { stateOfSource } from '../../cli/files/member-state.js';
import { isJson } from '../../cli/reading.js';
import { argumentsOf, MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { namedSource } from '../../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/sources/source-flags.js';
import { ProgressLine } from '../../cli/terminal/progress-line.js';
import { DatabaseChangedError, isDatabaseDamage } from '../../storage/offline/database.js';
import { DatabaseRowError } from '../../storage/offline/row-error.js';
import { DatabaseNotFoundError } from '../../tools/files/database/database.js';
import {
  BboltError,
  SnapshotChecksumError,
  type SnapshotSummary,
  snapshotStatus,
  summaryBefore36,
} from '../../tools/files/snapshots/snapshot-status.js';
import { withSource } from '../../tools/sources/open/open-source.js';

/** `snapshot status` (etcd: etcdutl/etcdutl/snapshot_command.go). */
export default class SnapshotStatusCommand extends OfflineCommand<typeof SOURCE_FLAGS> {
  static override summary = 'Shows the hash, revision and size of a snapshot';
  static override description =
    `Shows what a snapshot holds. The simple format is one line: its hash, its revision, the number of
keys, its size, and its storage version.`;
  static override knownAs = ['snapshot get'];
  static override formats = ['simple', 'table', 'json', 'fields'] as const;
  static override usage = 'snapshot status <filename>';
  static override examples = ['<%= config.bin %> snapshot status backup.db -w table'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl', 'etcdutl'];
  static override flags = { ...SOURCE_FLAGS, from: MEMBER_FLAGS.from };
  static override etcdkitFlags = ['from'];

  protected override async execute(input: ParsedArguments<typeof SOURCE_FLAGS>): Promise<void> {
    const { flags } = input;
    const name = singleArgument(
      argumentsOf(input),
      'snapshot status requires exactly one argument',
    );
    let shortfalls: readonly Shortfall[] = [];
    await this.print(async (printer) => {
      const { format } = printer;
      const source = namedSource(name, {
        terminal: this.terminal,
        flags,
        format,
        state: chosenState(flags),
      });
      const status = await withSource(source, async (opened) => {
        const found = await stateOfSource(opened, this.invocation.program);
        shortfalls = found.shortfalls;
        return this.#status(found.path, !isJson(format));
      });
      return printer.snapshotStatus(status);
    });
    requireNoShortfall(shortfalls);
  }

  async #status(path: string, showsProgress: boolean): Promise<SnapshotSummary> {
    const progress = new ProgressLine(this.terminal, nodeClock, 'reading snapshot');
    const onProgress = (read: number, total: number) => progress.update(read, total);
    try {
      const status = await snapshotStatus(nodeFs, path, showsProgress ? { onProgress } : {});
      // In etcd 3.6 this command was removed from etcdctl, and only etcdutl still has it. So under
      // the name `etcdctl`, print the status as the releases before 3.6 do.
      return this.invocation.program === 'etcdctl' ? summaryBefore36(status) : status;
    } catch (error) {
      if (error instanceof BboltError) {
        const message = `snapshot file integrity check failed. 1 errors found.\n${error.message}`;
        throw new CommandFailure(ExitCode.Error, message, { cause: error });
      }
      const isOfDatabase =
        isDatabaseDamage(error) ||
        error instanceof DatabaseRowError ||
        error instanceof DatabaseChangedError ||
        error instanceof DatabaseNotFoundError ||
        error instanceof SnapshotChecksumError;
      if (isOfDatabase) throw new CommandFailure(ExitCode.Error, error.message, { cause: error });
      if (!isSystemError(error)) throw error;
      throw fileFailure(isErrno(error, 'ENOENT') ? 'stat' : 'open', path, error);
    } finally {
      progress.end();
    }
  }
}
