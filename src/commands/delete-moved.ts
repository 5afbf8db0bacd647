import { counted } from '../base/counted.js';
import { noArguments } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { CONFIRM_FLAGS } from '../cli/args/grammar.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { type StandbyClient, standbyClient } from '../cli/cluster/standby-client.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { standbySourceText } from '../cli/output/standby-text.js';
import { agrees } from '../cli/terminal/prompt.js';
import { tellUnchecked } from '../cli/write/unchecked.js';
import { FOLLOW_METHODS } from '../protocol/proto/follow-methods.js';
import { deleteMovedKeys, refuseConflict } from '../tools/cluster/moving/delete-moved.js';

/** The members delete the keys with a login of their own, which this command does not know. */
const AT_SOURCE = 'whether the source permits the members to delete the keys';

/**
 * `delete-moved`, which only etcdkit has: the last step of moving keys to a new cluster. After
 * `promote`, it deletes the keys from the old cluster, which was the source of the standby.
 */
export default class DeleteMoved extends ClientCommand<typeof CONFIRM_FLAGS> {
  static override summary = 'Deletes migrated keys from the source cluster after a promotion';
  static override description =
    'Give it the endpoints of the promoted cluster, whose members must still run with --follow. It counts the keys and, with --yes or after confirmation on a terminal, deletes them in batches. It refuses if one of them was written at the source after the promotion, or if the source may have been restored. If the command is interrupted, you can run it again.';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'delete-moved';
  static override examples = ['<%= config.bin %> delete-moved --endpoints new:2379 --yes'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = CONFIRM_FLAGS;

  protected override async execute(input: ParsedArguments<typeof CONFIRM_FLAGS>): Promise<void> {
    noArguments(input.positionals, 'delete-moved takes no arguments');
    const asJson = this.requireFormat() === 'json';
    const { terminal } = this;
    await this.withSession(async (session) => {
      const { call: plainCall, status } = await standbyClient(session);
      const call: StandbyClient['call'] = (method, request) =>
        plainCall(method, request).catch((error: unknown) => {
          if (status.phase === 'promoted') refuseConflict(error);
          throw error;
        });
      const { keys } = await call(FOLLOW_METHODS.deleteAtSource, { dryRun: true });
      if (!asJson)
        terminal.out(
          `The source still has ${counted(keys, 'key')}: ${standbySourceText(status)}\n`,
        );
      const isWanted =
        !input.flags['dry-run'] &&
        (input.flags.yes || (!asJson && (await agrees(terminal, 'Delete them there?'))));
      const deleted = isWanted ? await this.#deleteAll(call) : 0;
      const unchecked = tellUnchecked(
        input.flags['dry-run'] && keys > 0 ? [AT_SOURCE] : [],
        terminal,
      );
      if (asJson) terminal.out(`${JSON.stringify({ keys, deleted, unchecked })}\n`);
      else if (isWanted) terminal.out(`Deleted ${counted(deleted, 'key')} at the source.\n`);
      if (isWanted || input.flags['dry-run'] || keys === 0) return;
      throw new CommandFailure(ExitCode.Error, 'nothing was changed', {
        hint: '--yes deletes them without asking',
      });
    });
  }

  /** Returns the number of deleted keys. After a failure, tells the user how far it has come. */
  async #deleteAll(call: StandbyClient['call']): Promise<number> {
    const deleteFrom = (start: Buffer) => call(FOLLOW_METHODS.deleteAtSource, { start });
    let deleted = 0;
    try {
      for await (const count of deleteMovedKeys(deleteFrom)) deleted += count;
      return deleted;
    } catch (error) {
      this.terminal.error(
        `Stopped after at least ${counted(deleted, 'key')}. The command can be repeated.\n`,
      );
      throw error;
    }
  }
}
