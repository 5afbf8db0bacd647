import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { formatGoMillis } from '../base/go-format.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { printableMessage } from '../base/shown-key.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { targetEndpoints } from '../cli/connection/target-endpoints.js';
import { refuseStrayArguments } from '../cli/etcdctl/endpoint/stray-arguments.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { errorText } from '../client/errors.js';

const FLAGS = {
  cluster: boolFlag('defragment every member of the cluster, not only --endpoints'),
  'data-dir': valueFlag('string', '', 'defragment this data directory of a stopped member instead'),
};

/**
 * Milliseconds to wait for the lock on a member's files. Only under the name `etcdutl` is there a
 * flag for this, `--timeout`.
 */
const LOCK_TIMEOUT_MILLIS = 10_000;

/**
 * `defrag`: defragments running members one after another, or a data directory that no server uses.
 * etcdutl supports only the data directory, and etcdctl supported both modes before 3.6 (etcd:
 * etcdctl/ctlv3/command/defrag_command.go, etcdutl/etcdutl/defrag_command.go).
 */
export default class Defrag extends ClientCommand<typeof FLAGS> {
  static override summary = 'Defragments the databases of members to free disk space';
  static override description =
    'Rewrites the database of each member in --endpoints, so that its unused space goes back to the file system. With --data-dir, does so for a data directory that no server uses.';
  static override usage = 'defrag';
  static override examples = [
    '# A stopped member\n<%= config.bin %> defrag --data-dir default.etcd',
    '# All running members (not with etcdutl)\n<%= config.bin %> defrag --cluster',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl', 'etcdutl'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    refuseStrayArguments(this.parsedArguments.positionals, this.invocation.program);
    if (flags['data-dir'] !== '') return this.#defragDirectory(flags['data-dir']);
    if (this.invocation.program === 'etcdutl') {
      throw new CommandFailure(ExitCode.Error, 'required flag(s) "data-dir" not set');
    }
    await this.withSession(async (session) => {
      let failed = false;
      for (const endpoint of await targetEndpoints(session, flags.cluster)) {
        const client = await session.client([endpoint]);
        const started = nodeClock.monotonicMillis();
        const took = () => formatGoMillis(nodeClock.monotonicMillis() - started);
        try {
          await client.maintenance.defragment(session.deadline());
          this.terminal.out(
            `Finished defragmenting etcd member[${printableMessage(endpoint)}]. took ${took()}\n`,
          );
        } catch (error) {
          failed = true;
          this.terminal.error(
            `Failed to defragment etcd member[${endpoint}]. took ${took()}. (${errorText(error)})\n`,
          );
          await this.tellBrokenLayer(session, error);
        }
      }
      if (failed) throw new CommandFailure(ExitCode.Error);
    });
  }

  async #defragDirectory(dataDirectory: string): Promise<void> {
    const { timeout = LOCK_TIMEOUT_MILLIS } = this.parsedArguments.flags;
    const { defragOffline } = await import('../cli/files/offline-defrag.js');
    await defragOffline(this.terminal, {
      dataDirectory,
      // `--timeout` is a global flag of etcdutl, declared as a duration, so its value is a number.
      lockTimeoutMillis: Number(timeout),
      logsColumns: this.invocation.program !== 'etcdctl',
    });
  }
}
