import { argumentBytes } from '../../base/argument-bytes.js';
import { boolFlag } from '../../base/flags/declaration.js';
import { shownKey } from '../../base/shown-key.js';
import { planCopy } from '../../tools/write/copy-keys.js';
import { badArguments } from '../exit.js';
import type { ParsedArguments } from '../frame/args/flag-set.js';
import { ClientCommand } from '../frame/bases/client-command.js';
import type { ProgramName, Section } from '../frame/catalog/programs.js';
import { keyProgress } from '../reading.js';
import { requireWritten } from './write-exit.js';
import { keyCount, printReport, runWrite } from './write-keys.js';
import { WRITE_FLAGS, writeTarget } from './write-target.js';

const FLAGS = {
  prefix: boolFlag('take all keys that begin with the first argument, and replace that part'),
  overwrite: boolFlag('replace keys that exist with another value or lease'),
  force: boolFlag('also take Kubernetes objects, although their names stay as they are'),
  'dry-run': WRITE_FLAGS['dry-run'],
};

const SLASH = 0x2f;

/** Base of `cp` and `mv`. */
export abstract class CopyCommand extends ClientCommand<typeof FLAGS> {
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected abstract readonly deletesOriginals: boolean;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const [from, to, surplus] = positionals.map(argumentBytes);
    if (from === undefined || to === undefined || surplus !== undefined) {
      throw badArguments('the command needs two keys, or two prefixes and --prefix');
    }
    const format = this.requireFormat('simple', 'json');
    const { terminal } = this;
    if (flags.prefix && (from.at(-1) === SLASH) !== (to.at(-1) === SLASH)) {
      const example = (prefix: Buffer) => shownKey(Buffer.concat([prefix, Buffer.from('x')]));
      terminal.error(
        `Warning: only one prefix ends with "/", so ${example(from)} becomes ${example(to)}\n`,
      );
    }
    await this.withSession(async (session) => {
      const { deletesOriginals } = this;
      const target = await writeTarget(session, input, terminal);
      const plan = await planCopy({
        ...target,
        from,
        to,
        isPrefix: flags.prefix,
        allowsObjects: flags.force,
        deletesOriginals,
        onProgress: keyProgress(terminal, format),
      });
      const report = await runWrite(plan, target);
      const { copied, deleted } = plan.done;
      const verb = `${target.isDryRun ? 'would be ' : ''}${deleted === undefined ? 'copied' : 'renamed'}`;
      const lines = [`${keyCount(deleted ?? copied)} ${verb}`];
      await printReport(report, { lines, fields: { copied, deleted: deleted ?? 0 } }, target);
      if (deletesOriginals && deleted === undefined) terminal.error('No old key is deleted.\n');
      await requireWritten(report, 'copy');
    });
  }
}
