import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { CONFIRM_FLAGS } from '../cli/args/grammar.js';
import { ClientCommand, type ClientContext } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { targetFlags } from '../cli/connection/target-flags.js';
import { DEL_FLAGS, DEL_USAGE, deleteRequest } from '../cli/etcdctl/kv/del.js';
import { warnBeforeRangeDelete } from '../cli/etcdctl/kv/range-warning.js';
import { writeOutput } from '../cli/output/output.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import { importCommand, undeleteCommand } from '../cli/write/undo-command.js';
import { undoTimeline } from '../cli/write/undo-timeline.js';
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';

const FLAGS = {
  ...DEL_FLAGS,
  ...CONFIRM_FLAGS,
  'dry-run': boolFlag('delete nothing; show how many keys would be deleted, and the first ones'),
  'save-to': valueFlag(
    'string',
    '',
    'save the keys to this new file before they are deleted; "etcdkit import" restores them',
    { mayBeEmpty: false, ifRepeated: 'refuse' },
  ),
};

/** `del` (etcd: etcdctl/ctlv3/command/del_command.go). */
export default class Del extends ClientCommand<typeof FLAGS> {
  static override summary = 'Deletes a key, or the keys from key up to but not including range_end';
  static override knownAs = [
    'rm|remove|delete|unlink|unset|erase|drop|hdel|del KEY [-f|--force] => KEY # To delete a key',
    'rm|remove|delete|del FOLDER -r|-R|--recursive|--recurse [-f|--force] => FOLDER --prefix # To delete all keys below a path',
    'rm|remove|delete KEY OTHER_KEY => KEY # A second argument of "del" would end a range, so delete one key at a time',
    'rm|remove|delete KIND NAME => --help # Kubernetes objects are deleted with kubectl. To see how keys are',
    'rmdir|deltree FOLDER => FOLDER --prefix # To delete all keys below a path',
    'rm|remove|delete GLOB => GLOB --prefix # To delete all keys with a prefix',
    "flushall|flushdb|flush|clear|truncate => '' --prefix --dry-run # To see what a deletion of all keys would take",
  ];
  static override formats = RESPONSE_FORMATS;
  static override usage = DEL_USAGE;
  static override examples = [
    '<%= config.bin %> del greeting',
    '# Look first, and keep a copy\n<%= config.bin %> del /app/ --prefix --dry-run\n<%= config.bin %> del /app/ --prefix --save-to app.jsonl',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  static override etcdkitFlags = ['yes'];
  static override hasShortcut = true;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const request = deleteRequest(positionals, flags);
    const [key = '', end] = positionals;
    const isDryRun = flags['dry-run'];
    // `del a b` deletes all keys from a up to b, which users may take for two single keys.
    if (end !== undefined && !flags.range && !isDryRun) {
      await warnBeforeRangeDelete(this.terminal, key, end);
    }
    await this.withClient('before-setup', async (context) => {
      if (isDryRun) {
        const asJson = this.requireFormat('simple', 'json') === 'json';
        const { deletionPreview } = await import('../cli/write/deletion-preview.js');
        this.terminal.out(await deletionPreview(request, context, this.terminal, asJson));
        return;
      }
      const response = await this.#delete(request, context, flags['save-to']);
      await writeOutput(this.terminal, context.printer.deleteRangeOutput(response));
      await this.#tellHowToUndo(input, request, response, context);
    });
  }

  /** Deletes the keys. If `path` is not empty, they are saved to that file first. */
  async #delete(
    request: DeleteRangeRequest,
    { client, options, session }: ClientContext,
    path: string,
  ): Promise<DeleteRangeResponse> {
    if (path === '') return client.kv.deleteRange(request, options);
    const { deleteSaved } = await import('../cli/write/saved-deletion.js');
    return deleteSaved(request, { client, path, callOptions: () => session.deadline() });
  }

  /** After a range is deleted, prints the command that restores the keys. */
  async #tellHowToUndo(
    input: ParsedArguments<typeof FLAGS>,
    { rangeEnd }: DeleteRangeRequest,
    { deleted, header }: DeleteRangeResponse,
    { client, session }: ClientContext,
  ): Promise<void> {
    if (!this.terminal.errorIsTerminal || deleted === 0 || rangeEnd.length === 0) return;
    const deletion = { ...input, connection: targetFlags(input, this.terminal.environment) };
    const path = input.flags['save-to'];
    if (path !== '') {
      this.terminal.error(`To restore them: ${importCommand(deletion, path)}\n`);
      return;
    }
    const timelineFlags = await undoTimeline(session, client, this.terminal);
    const command = undeleteCommand(deletion, header?.revision ?? 0, timelineFlags);
    this.terminal.error(`To restore them: ${command}\n`);
  }
}
