import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag } from '../base/flags/declaration.js';
import { shownKey } from '../base/shown-key.js';
import { ToolError } from '../base/tool-error.js';
import { DECODE_FLAGS, decodeOptions } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { singleArgument } from '../cli/frame/args/argument-count.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { ClientCommand } from '../cli/frame/bases/client-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import type { Session } from '../cli/frame/connection/session.js';
import { agrees } from '../cli/frame/terminal/prompt.js';
import { contentDiff } from '../cli/output/change-text.js';
import { Draft } from '../cli/write/draft.js';
import { bulkWrite } from '../client/bulk-write.js';
import type { Client } from '../client/client.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../tools/decoding/decode-value.js';
import type { Editable } from '../tools/write/edit/editable-object.js';
import { editableValue } from '../tools/write/edit/editable-value.js';

const FLAGS = {
  raw: boolFlag('edit JSON as it is stored, and accept any text'),
  'dry-run': boolFlag('show the difference, but write nothing'),
  ...DECODE_FLAGS,
};

const NOT_WRITTEN = {
  newer: 'was changed or deleted while you edited it',
  'no-lease': 'had a lease that has ended',
  'too-large': 'would be too large for the server',
};

/** `edit`, which only etcdkit has: changes a value in the user's editor. */
export default class Edit extends ClientCommand<typeof FLAGS> {
  static override summary = 'Changes the value of a key in your editor';
  static override description =
    'Opens the value in $VISUAL or $EDITOR, shows the difference, and writes it only if nobody has changed the key meanwhile. The key keeps its lease. JSON must stay JSON. If nothing is written, the typed text stays in a private file. A Kubernetes object is edited as YAML, checked against its type, and encrypted again if it was encrypted; one with unknown fields is refused. The API server and its validation are bypassed, so prefer kubectl while that works.';
  static override usage = 'edit [options] <key>';
  static override examples = [
    '<%= config.bin %> edit /app/settings',
    '# A webhook that blocks the API server\n<%= config.bin %> edit /registry/validatingwebhookconfigurations/policy',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const key = argumentBytes(singleArgument(positionals, 'edit needs one key'));
    this.requireFormat('simple');
    if (this.invocation.batch !== undefined && this.terminal.keyboard === undefined) {
      throw badArguments('edit cannot be part of a batch, except at its prompt');
    }
    const decoding = await decodeOptions(flags);
    await this.withSession(async (session) => {
      if (!flags['dry-run']) session.requireWritable();
      const client = await session.client();
      const stored = await client.get(key, session.deadline());
      if (stored === undefined) {
        const hint = '"put" creates a key';
        throw new CommandFailure(ExitCode.Error, `${shownKey(key)} does not exist`, { hint });
      }
      const editable = editableValue(key, stored.value, { ...decoding, isRaw: flags.raw });
      const draft = await Draft.create(editable);
      let isNeeded = true;
      try {
        const value = await this.#editedValue(draft, editable);
        if (value === undefined) await this.write('Nothing was changed.\n');
        else {
          const lines = contentDiff(
            withVisibleReturns(stored),
            withVisibleReturns({ ...stored, value }),
            decoding,
          );
          await this.write(`${lines.join('\n')}\n`);
          if (flags['dry-run']) return;
          const revision = await replace(stored, value, client, session);
          await this.write(`${shownKey(key)} written at revision ${revision}\n`);
        }
        isNeeded = false;
      } finally {
        if (isNeeded && (await draft.hasTypedText())) {
          this.terminal.error(`Your text is kept in ${draft.path}\n`);
        } else await draft.remove();
      }
    });
  }

  /** Opens the editor until the text is valid, or the user gives up. */
  async #editedValue(draft: Draft, editable: Editable): Promise<Buffer | undefined> {
    const { terminal } = this;
    for (;;) {
      try {
        const text = await draft.edit(terminal);
        if (text !== '' || editable.text === '\n') return editable.valueFor(text);
        throw new CommandFailure(ExitCode.Error, 'the file is empty, so nothing was written');
      } catch (error) {
        const isInvalid = error instanceof ToolError && error.kind === 'invalid-input';
        if (!isInvalid || !terminal.errorIsTerminal) throw error;
        const question = `${error.message}\nThe text is in ${draft.path}. Edit it again?`;
        if (!(await agrees(terminal, question))) throw error;
        // Otherwise this process would go on reading what is typed into the editor.
        (terminal.keyboard ?? terminal.stdin).pause();
      }
    }
  }
}

/** Text with a carriage return would be shown as base64. */
function withVisibleReturns(keyValue: KeyValue): KeyValue {
  const { key, value } = keyValue;
  if (decodeValue(key, value) !== undefined) return keyValue;
  const text = value.toString('latin1').replaceAll('\r', '\\r');
  return { ...keyValue, value: Buffer.from(text, 'latin1') };
}

/** Returns the revision at which the key has the value. */
async function replace(
  { key, lease, modRevision }: KeyValue,
  value: Buffer,
  client: Client,
  session: Session,
): Promise<number> {
  const write = { key, content: { value, lease }, notAfter: modRevision, isExact: true };
  const options = { kv: client.kv, lease: client.lease, callOptions: () => session.deadline() };
  let revision = 0;
  for await (const outcomes of bulkWrite([[write]], options)) {
    for (const { result, revision: at } of outcomes) {
      if (result !== 'written' && result !== 'unchanged') {
        const message = `nothing was written: ${shownKey(key)} ${NOT_WRITTEN[result]}`;
        throw new CommandFailure(ExitCode.Error, message);
      }
      revision = at;
    }
  }
  return revision;
}
