import { valueFlag } from '../../../../base/flags/declaration.js';
import { parseGoUint } from '../../../../base/flags/flag-values.js';
import { quoteGo } from '../../../../base/go-format.js';
import type { ParsedArguments } from '../../../../cli/args/flag-set.js';
import {
  OUTPUT_FLAG,
  SurgeryCommand,
  surgeryFailure,
} from '../../../../cli/bases/surgery-command.js';
import {
  CHANGEABLE_FIELDS,
  type ChangeableField,
  updateMeta,
} from '../../../../tools/files/surgery/edit-meta.js';

const FLAGS = {
  ...OUTPUT_FLAG,
  fields: valueFlag(
    'strings',
    '',
    'new values as NAME:VALUE,...; the names are pageSize, root, freelist and pgid',
  ),
  'meta-page': valueFlag('uint', '0', 'which meta page to change: 0 or 1'),
};

/**
 * `bbolt surgery meta update`: writes a copy of a database file in which a meta page is changed.
 * The two meta pages at the start of the file say where its tree and its list of free pages are. It
 * stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltUpdateMeta extends SurgeryCommand<typeof FLAGS> {
  static override summary = 'Updates the fields of a meta page';
  static override description =
    'Changes fields of a meta page. Also corrects its magic number, version and checksum, even without --fields.';
  static override usage = 'bbolt surgery meta update [options] <bbolt-file>';
  static override examples = [
    '<%= config.bin %> bbolt surgery meta update --meta-page 1 --fields root:16,freelist:8 --output repaired.db broken.db',
  ];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = this.requireInput(input, ['output']);
    const { 'meta-page': page, fields } = input.flags;
    if (page > 1n) throw surgeryFailure(`invalid meta page id: ${page}`);
    const values = new Map(fields.map(parseField));
    const { isChanged, sizes } = await this.edit('meta update', path, (copy) =>
      updateMeta(copy, Number(page), values),
    );
    if (sizes !== undefined) {
      const [first, second] = sizes;
      await this.write(
        `WARNING: The page size (${first}) in the first meta page doesn't match the second meta page (${second})\n`,
      );
    }
    await this.write(
      isChanged ? `The meta page ${page} has been updated!\n` : 'Nothing changed!\n',
    );
  }
}

/** Parses `root:16`. @throws CommandFailure with bbolt's message */
function parseField(text: string): [ChangeableField, bigint] {
  const [name = '', value, ...rest] = text.split(':');
  if (value === undefined || rest.length > 0) {
    throw surgeryFailure(`invalid key-value pair: ${text}`);
  }
  if (!isChangeable(name))
    throw surgeryFailure(`field ${quoteGo(name)} isn't allowed to be updated`);
  try {
    return [name, parseGoUint(value, 10)];
  } catch (error) {
    const text = `invalid value ${quoteGo(value)} for field ${quoteGo(name)}`;
    throw surgeryFailure(text, error);
  }
}

function isChangeable(name: string): name is ChangeableField {
  return Object.hasOwn(CHANGEABLE_FIELDS, name);
}
