import { argumentBytes } from '../../base/argument-bytes.js';
import { boolFlag } from '../../base/flags/declaration.js';
import { shownKey } from '../../base/shown-key.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import type { ApplyResult } from '../../tools/write/apply-plan.js';
import { type CopyOptions, planCopy, planRemoval } from '../../tools/write/copy-keys.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { ParsedArguments } from '../frame/args/flag-set.js';
import { ClientCommand } from '../frame/bases/client-command.js';
import type { ProgramName, Section } from '../frame/catalog/programs.js';
import { keyProgress } from '../reading.js';
import { listOutcomes, REASONS, requireWritten, WRITE_FLAGS, writeKeys } from './write-keys.js';

const FLAGS = {
  prefix: boolFlag('take all keys that begin with the first argument, and replace that part'),
  overwrite: boolFlag('replace keys that exist with another value or lease'),
  force: boolFlag('also take Kubernetes objects, although their names stay as they are'),
  'dry-run': WRITE_FLAGS['dry-run'],
};

const SLASH = 0x2f;
const NOT_DELETED = 'was changed meanwhile, or its copy was, and is not deleted';
const REMOVAL_REASONS = {
  ...REASONS,
  kept: NOT_DELETED,
  newer: NOT_DELETED,
  'changed-again': 'was deleted, but another client has written it again',
};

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
    const isDryRun = flags['dry-run'];
    if (flags.prefix && (from.at(-1) === SLASH) !== (to.at(-1) === SLASH)) {
      const example = (prefix: Buffer) => shownKey(Buffer.concat([prefix, Buffer.from('x')]));
      terminal.error(
        `Warning: only one prefix ends with "/", so ${example(from)} becomes ${example(to)}\n`,
      );
    }
    await this.withSession(async (session) => {
      if (!isDryRun) session.requireWritable();
      const client = await session.client();
      const callOptions = () => session.deadline();
      const options: CopyOptions = {
        cluster: new ClusterSource({ client, name: session.endpoints.join(), callOptions }),
        from,
        to,
        isPrefix: flags.prefix,
        overwrites: flags.overwrite,
        allowsObjects: flags.force,
        onProgress: keyProgress(terminal, format),
      };
      const target = { client, session, terminal, isDryRun };
      const copy = await writeKeys(await planCopy(options), target);
      const copied = copy.counts.written + copy.counts.unchanged;
      const isCopied = missingOf(copy) === 0;
      let removal: ApplyResult | undefined;
      if (this.deletesOriginals && isCopied && !isDryRun) {
        const onOutcomes = listOutcomes(target, REMOVAL_REASONS);
        try {
          removal = await writeKeys(await planRemoval(options), { ...target, onOutcomes });
        } catch (error) {
          terminal.error('All keys are copied. Repeat the command to delete the old ones.\n');
          throw error;
        }
      }
      const deleted =
        this.deletesOriginals && isDryRun
          ? copied
          : removal
            ? removal.counts.written + removal.counts.unchanged
            : 0;
      const done = `${isDryRun ? 'would be ' : ''}${this.deletesOriginals && isCopied ? 'renamed' : 'copied'}`;
      const count = this.deletesOriginals && isCopied ? deleted : copied;
      await this.write(
        format === 'json'
          ? `${JSON.stringify({ copied, deleted, dry_run: isDryRun })}\n`
          : `${count} ${count === 1 ? 'key' : 'keys'} ${done}\n`,
      );
      if (this.deletesOriginals && !isCopied) terminal.error('No old key is deleted.\n');
      if (isDryRun) return;
      requireWritten(copy);
      const missing = missingOf(removal ?? copy);
      if (missing === 0) return;
      throw new CommandFailure(
        ExitCode.Incomplete,
        `keys that other clients changed meanwhile: ${missing}`,
        {
          hint: 'look at them, stop those clients, and repeat the command; --overwrite replaces the copies',
        },
      );
    });
  }
}

/** A key whose lease has ended does not count, because its original is gone too. */
function missingOf({ counts }: ApplyResult): number {
  const { newer, kept } = counts;
  return newer + kept + counts['too-large'] + counts['changed-again'] + counts['deleted-again'];
}
