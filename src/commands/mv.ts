import { valueFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { COPY_FLAGS, copyNames, runCopy } from '../cli/write/copy-command.js';
import { writeTarget } from '../cli/write/write-target.js';
import { namesCluster } from '../tools/sources/endpoint-text.js';

const FLAGS = {
  ...COPY_FLAGS,
  from: valueFlag(
    'string',
    '',
    'take the keys from this endpoint or context:NAME (default: the cluster)',
  ),
};

/** `mv`, which only etcdkit has: renames keys, or moves them to another cluster. */
export default class Mv extends ClientCommand<typeof FLAGS> {
  static override summary = 'Renames a key, or all keys with a prefix';
  static override description =
    'Copies all keys as "cp" does, and then deletes each old key that still equals its copy. An old key whose copy is changed or deleted meanwhile stays. Both names exist briefly, so the value is never missing. If the command is interrupted, you can run it again. The exit code is 7 if another client changed or deleted a key meanwhile; that key is named, and it and its copy stay as they are.';
  static override knownAs = [
    'rename|renamenx|move|ren KEY NEW_KEY',
    'mv|move|rename FOLDER NEW_FOLDER -r|-R|--recursive => FOLDER NEW_FOLDER --prefix',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'mv [options] <key> [new key]';
  static override examples = [
    '<%= config.bin %> mv /app/old/ /app/new/ --prefix --dry-run',
    '# To another cluster\n<%= config.bin %> mv /app/ --prefix --to context:staging',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const { terminal } = this;
    const names = await copyNames('mv', input, terminal);
    this.requireFormat();
    if (flags.from !== '' && !namesCluster(flags.from)) {
      throw badArguments('mv deletes the old keys, so --from needs an endpoint or context:NAME', {
        hint: '"cp --from" also reads snapshots and backups',
      });
    }
    await this.withSession(async (session) => {
      const open = async (to: string) =>
        writeTarget(await session.at(to), { given, flags: { ...flags, to } }, terminal);
      const target = await open(names.place);
      const origin = flags.from === names.place ? undefined : await open(flags.from);
      await runCopy({ ...names, source: origin?.cluster, origin, deletesOriginals: true }, target);
    });
  }
}
