import { requireNoShortfall } from '../../base/shortfall.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ownBumpText } from '../../cli/backup/restore-report.js';
import { restoreWords } from '../../cli/backup/restore-words.js';
import { memberOf, RestoreCommand } from '../../cli/bases/restore-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { badArguments } from '../../cli/exit.js';
import { RESTORE_FLAGS } from '../../cli/files/member-flags.js';
import { stateOfSource } from '../../cli/files/member-state.js';
import { requireLatestDatabase } from '../../cli/sources/database-only.js';
import { namedSource } from '../../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/sources/source-flags.js';
import { keptPrefixFor, restore } from '../../tools/backup/restore/restore.js';
import { withSource } from '../../tools/sources/open/open-source.js';

const FLAGS = { ...RESTORE_FLAGS, ...SOURCE_FLAGS };

/** `snapshot restore` (etcd: etcdutl/etcdutl/snapshot_command.go). */
export default class SnapshotRestore extends RestoreCommand {
  static override summary = 'Restores a snapshot to a new data directory';
  static override description =
    'Restores a snapshot to a new data directory. Under the name etcdkit, the member keeps the peer URLs that it has in the snapshot, and a snapshot of several members needs --name or --initial-cluster.';
  static override knownAs = ['restore SNAPSHOT => SNAPSHOT --data-dir restored.etcd'];
  static override usage = 'snapshot restore <filename> --data-dir {output dir} [options]';
  static override examples = [
    '<%= config.bin %> snapshot restore backup.db --data-dir restored.etcd',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl', 'etcdutl'];
  static override flags = FLAGS;

  protected override async execute({
    flags,
    given,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (this.invocation.program === 'etcdctl') {
      this.terminal.error('Deprecated: Use `etcdutl snapshot restore` instead.\n\n');
    }
    const name = singleArgument(positionals, 'snapshot restore requires exactly one argument');
    this.checkFlags(flags);
    if (given.has('kubeadm') || given.has('static-pod')) {
      throw badArguments('snapshot restore takes nothing from static pods', {
        hint: '"etcdkit backup restore" does, and reads the same files',
      });
    }
    const source = namedSource(name, {
      terminal: this.terminal,
      flags,
      format: this.format,
      state: chosenState(flags),
    });
    const words = restoreWords([this.invocation.program, 'snapshot', 'restore'], this.argv, flags);
    const isOwn = this.invocation.program === 'etcdkit';
    const member = memberOf({ flags, given }, isOwn ? words : undefined);
    if (isOwn) await requireLatestDatabase(name, words);
    const options = this.restoreOptions(flags);
    const keptPrefix = await keptPrefixFor(member.directory, options);
    await withSource({ ...source, restoreWords: words, keptPrefix }, async (opened) => {
      const state = await stateOfSource(opened, this.invocation.program);
      requireNoShortfall(state.shortfalls, 'nothing was written');
      const { path } = state;
      const skipsHashCheck = options.skipsHashCheck || state.isOfDirectory;
      const { isDisposable, backup } = opened;
      const { decryptionKeys } = source;
      const input = { path, name, isDisposable, backup };
      const { bumpRevision, shortfalls } = await restore(input, member, {
        ...options,
        decryptionKeys,
        skipsHashCheck,
      });
      if (bumpRevision !== options.bumpRevision)
        this.terminal.error(`${ownBumpText(bumpRevision)}\n`);
      requireNoShortfall(shortfalls);
    });
  }
}
