import { boolFlag, type Flags, valueFlag } from '../base/flags/declaration.js';
import { EMPTY_HINT } from '../cli/args/empty-values.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { namedSource, requireNoBackups } from '../cli/backup/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../cli/backup/source-flags.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { countsJson, countsText, WRITE_FLAGS, writeKeys } from '../cli/keys/write-keys.js';
import { keyRange } from '../cli/kv/key-range.js';

const FLAGS = {
  from: valueFlag(
    'string',
    '',
    'snapshot, directory or bucket of backups, data directory or endpoint to read the keys from, if the cluster has them no longer',
  ),
  exact: boolFlag('bring back only this key, not all keys with this prefix'),
  'from-key': boolFlag('bring back all keys from this one on'),
  ...WRITE_FLAGS,
  'with-leases': boolFlag('grant the leases of --from that the cluster lacks'),
  ...SOURCE_FLAGS,
  rev: {
    ...SOURCE_FLAGS.rev,
    description: 'revision at which the keys existed (default: the latest of --from)',
  },
};

type Input = ParsedArguments<typeof FLAGS>;

/** `undelete`, which only etcdkit has: restores deleted keys. */
export default class Undelete extends SourceCommand<typeof FLAGS> {
  static override summary = 'Brings back the deleted keys with a prefix as they were at a revision';
  static override description =
    'Writes the keys that existed at the revision of --rev and are gone now, with their values and leases of then. Keys that exist now keep their content, unless --overwrite is set. It can be repeated after an interruption.';
  static override usage = 'undelete [options] <prefix> [range_end] --rev <revision>';
  static override examples = [
    '<%= config.bin %> undelete /app/ --rev 1200',
    '# Older than the last compaction\n<%= config.bin %> undelete /app/ --from backup.db',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  /** An empty prefix stands for all keys, which an unset variable must not overwrite. */
  static override argumentMayBeEmpty(index: number, input: ParsedArguments<Flags>): boolean {
    const { flags, positionals } = input;
    if (positionals.length > 1 || !flags.overwrite || flags['from-key']) return index === 0;
    const hint = `${EMPTY_HINT}; to overwrite all keys, add --from-key`;
    const message = 'the prefix must not be empty with --overwrite';
    throw badArguments(message, { hint });
  }

  protected override async execute({ flags, positionals }: Input): Promise<void> {
    const [key, end] = positionals;
    if (key === undefined || positionals.length > 2) {
      throw badArguments('undelete needs a prefix and an optional range_end');
    }
    const state = chosenState(flags);
    if (flags.from === '') requireNoBackups('the cluster', { timeMillis: state.timeMillis });
    if (state.revision === undefined && flags.from === '') {
      throw badArguments('undelete needs --rev: the revision before the deletion');
    }
    if (flags['with-leases'] && (flags.from === '' || flags['without-leases'])) {
      throw badArguments('--with-leases needs --from, and excludes --without-leases');
    }
    const format = this.requireFormat('simple', 'json');
    const range = keyRange(key, end, {
      prefix: end === undefined && !flags.exact && !flags['from-key'],
      'from-key': flags['from-key'],
    });
    const { restoringWrites } = await import('../tools/sources/restore-keys.js');
    const options = { terminal: this.terminal, flags, format, state, readsRevisions: true };
    const names = flags.from === '' ? [undefined] : [undefined, namedSource(flags.from, options)];
    await this.withSources(names, range, async ([cluster, other = cluster], session) => {
      if (cluster === undefined || other === undefined) return;
      let kept = 0;
      const past = await this.stateOf(other, state.revision);
      if (flags.from !== '') {
        // Read all keys once to find damage, and warn before anything is written: a damaged file
        // may still show keys that were deleted long ago.
        const count = await other.count(range, past.revision);
        if (!flags['dry-run']) await this.tellDamage(other);
        if (count === 0) {
          this.terminal.error(
            `${other.name} has none of these keys at revision ${past.revision}; "etcdkit history" shows when they were deleted, and --rev takes the revision before\n`,
          );
        }
      }
      const now = await this.stateOf(cluster, undefined);
      const writes = restoringWrites(past, now, range, {
        overwrites: flags.overwrite,
        onKept: () => {
          kept++;
        },
      });
      const leaseSource = flags['with-leases'] ? other : undefined;
      const counts = await writeKeys(writes, session, this.terminal, flags, leaseSource);
      counts.newer += kept;
      const done = flags['dry-run'] ? 'would be restored' : 'restored';
      await this.write(format === 'json' ? countsJson(counts) : countsText(counts, done));
      await this.tellDamage(other);
    });
  }
}
