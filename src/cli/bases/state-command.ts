import type { FlagValues } from '../../base/flags/declaration.js';
import { type ClusterState, liveState } from '../../tools/read/cluster-state/cluster-state.js';
import { badArguments } from '../exit.js';
import type { Printer } from '../output/printer.js';
import { STORED_STATE_FLAGS } from '../sources/stored-state-flags.js';
import { ClientCommand, type DeadlineRule } from './client-command.js';

/**
 * Base of the commands that read members, leases, alarms, users or roles: from the cluster, or
 * with `--from` from its files.
 */
export abstract class StateCommand<
  Declared extends typeof STORED_STATE_FLAGS = typeof STORED_STATE_FLAGS,
> extends ClientCommand<Declared> {
  static override etcdkitFlags = Object.keys(STORED_STATE_FLAGS);

  /** Whether the command asks for keys. If not, those of a store are not copied. */
  protected get showsKeys(): boolean {
    return false;
  }

  protected async withState(
    rule: DeadlineRule,
    work: (state: ClusterState, printer: Printer) => Promise<void>,
  ): Promise<void> {
    const { given } = this.parsedArguments;
    const flags = this.parsedArguments.flags as FlagValues<typeof STORED_STATE_FLAGS>;
    const from = given.has('from') ? flags.from : '';
    if (from !== '') {
      // A command that asks the cluster starts faster without this code.
      const { namesFiles, withStoredState } = await import('../sources/open-state.js');
      if (await namesFiles(from)) {
        return this.withSession((session, printer) => {
          this.checkFormat(printer.format);
          const reader = { session, terminal: this.terminal, flags, format: printer.format };
          return withStoredState(reader, { showsKeys: this.showsKeys }, (state) =>
            work(state, printer),
          );
        });
      }
    }
    const unused = StateCommand.etcdkitFlags.find((name) => name !== 'from' && given.has(name));
    if (unused !== undefined) throw badArguments(`--${unused} needs --from with files or backups`);
    await this.withClient(
      rule,
      ({ client, options, printer }) => work(liveState(client, options), printer),
      from,
    );
  }
}
