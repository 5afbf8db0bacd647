import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag } from '../base/flags/declaration.js';
import { shownKey } from '../base/shown-key.js';
import { ToolError } from '../base/tool-error.js';
import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { CONFIRM_FLAGS, TO_FLAG } from '../cli/args/grammar.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { DECODE_FLAGS } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { OBJECT_WRITE_FLAGS } from '../cli/kubernetes/restore-flags.js';
import { contentDiff } from '../cli/output/change-text.js';
import { agrees } from '../cli/terminal/prompt.js';
import { Draft } from '../cli/write/draft.js';
import { outcomeLine, printReport, runWrite } from '../cli/write/write-keys.js';
import { type WriteTarget, writeTarget } from '../cli/write/write-target.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../tools/decoding/decode-value.js';
import type { Writer } from '../tools/write/apply-plan.js';
import type { Editable } from '../tools/write/edit/editable-object.js';
import { editableValue } from '../tools/write/edit/editable-value.js';
import type { KeyOutcome } from '../tools/write/write-report.js';

const FLAGS = {
  raw: boolFlag('edit JSON as it is stored, and accept any text'),
  ...TO_FLAG,
  ...CONFIRM_FLAGS,
  'dry-run': boolFlag('show the difference, but write nothing'),
  ...DECODE_FLAGS,
  ...OBJECT_WRITE_FLAGS,
};

const NOT_WRITTEN = {
  newer: 'was changed or deleted while you edited it',
  'too-large': 'would be too large for the server',
};

const REPEAT = 'repeat the command to edit the key as it is now';
const REMEDIES = { conflict: REPEAT, lostLease: REPEAT };

/** `edit`, which only etcdkit has: changes a value in the user's editor. */
export default class Edit extends ClientCommand<typeof FLAGS> {
  static override summary = 'Changes the value of a key in your editor';
  static override description =
    'Opens the value in $VISUAL or $EDITOR, shows the difference, and writes it only if nobody has changed the key meanwhile. The key keeps its lease. JSON must stay JSON. If nothing is written, the typed text stays in a private file. A Kubernetes object is edited as YAML, checked against its type, and encrypted again if it was encrypted; one with unknown fields is refused. Without a kubeconfig, the API server and its validation are bypassed, so prefer kubectl while that works.';
  static override knownAs = ['patch|modify|vi|vim|nano KEY'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'edit [options] <key>';
  static override examples = [
    '<%= config.bin %> edit /app/settings',
    '# A webhook that blocks the API server\n<%= config.bin %> edit /registry/validatingwebhookconfigurations/policy --kubeconfig none',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const key = argumentBytes(singleArgument(positionals, 'edit needs one key'));
    this.requireFormat();
    if (this.invocation.batch !== undefined && this.terminal.keyboard === undefined) {
      throw badArguments('edit cannot be part of a batch, except at its prompt');
    }
    await this.withSession(async (session) => {
      const target = await writeTarget(await session.at(flags.to), input, this.terminal);
      const { client, decoding } = target;
      const stored = await client.get(key, target.callOptions());
      if (stored === undefined) {
        const hint = '"put" creates a key';
        throw new CommandFailure(ExitCode.Error, `${shownKey(key)} does not exist`, { hint });
      }
      const editable = editableValue(key, stored.value, { ...decoding, isRaw: flags.raw });
      const draft = await Draft.create(editable);
      // The draft is the temporary file that the editor opens. It is kept after an error or a dry
      // run, so that the typed text is not lost.
      let keepsDraft = true;
      try {
        const value = await this.#editedValue(draft, editable);
        await replace(stored, value, target);
        keepsDraft = target.isDryRun && value !== undefined;
      } finally {
        if (keepsDraft && draft.keepIfChanged()) {
          this.terminal.error(`Your text is kept in ${draft.path}\n`);
        } else {
          await draft.remove();
        }
      }
    });
  }

  /** Opens the editor until the text is valid, or the user gives up. */
  async #editedValue(draft: Draft, editable: Editable): Promise<Buffer | undefined> {
    const { terminal } = this;
    for (;;) {
      try {
        const text = await draft.edit(terminal);
        // An empty file cancels the edit, unless the value was empty to begin with.
        if (text !== '' || editable.text === '\n') return editable.valueFor(text);
        throw new CommandFailure(ExitCode.Error, 'the file is empty, so nothing was written');
      } catch (error) {
        const isInvalid = error instanceof ToolError && error.kind === 'invalid-input';
        if (!isInvalid || !terminal.errorIsTerminal) throw error;
        const question = `${error.message}\nThe text is in ${draft.path}. Edit it again?`;
        if (!(await agrees(terminal, question))) throw error;
        // Stop reading the keyboard, or this process would take what is typed into the editor.
        (terminal.keyboard ?? terminal.stdin).pause();
      }
    }
  }
}

/**
 * Replaces each carriage return by the two characters `\r`, for the diff only. A value with such a
 * control character would otherwise count as binary, and be shown in base64.
 */
function withVisibleReturns(keyValue: KeyValue): KeyValue {
  const { key, value } = keyValue;
  if (decodeValue(key, value) !== undefined) return keyValue;
  const text = value.toString('latin1').replaceAll('\r', '\\r');
  return { ...keyValue, value: Buffer.from(text, 'latin1') };
}

/**
 * Shows the difference, and writes the value if the key is still at the revision that was edited.
 * @param value undefined if the user has changed nothing
 */
async function replace(
  stored: KeyValue,
  value: Buffer | undefined,
  target: WriteTarget,
): Promise<void> {
  const { key, lease, modRevision: notAfter } = stored;
  const writes = value ? [{ key, content: { value, lease }, notAfter, isExact: true }] : [];
  if (value && !target.isJson) {
    const [before, after] = [withVisibleReturns(stored), withVisibleReturns({ ...stored, value })];
    await target.write(`${contentDiff(before, after, target.decoding).join('\n')}\n`);
  }
  const lines = value ? [] : ['Nothing was changed.'];
  const lineOf = (outcome: KeyOutcome): string => {
    if (outcome.reason) return outcomeLine(outcome);
    if (!target.isDryRun) lines.push(`${shownKey(key)} written at revision ${outcome.revision}`);
    return '';
  };
  const write = (writer: Writer) => writer.keys([{ writes }], NOT_WRITTEN);
  const report = await runWrite({ write }, { ...target, lineOf, remedies: REMEDIES });
  await printReport(report, { lines, fields: {} }, target);
  report.requireComplete();
}
