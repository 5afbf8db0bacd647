import { valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { requireNoShortfall, type Shortfall } from '../base/shortfall.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { DatabaseCommand } from '../cli/bases/database-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { stateOfSource } from '../cli/files/member-state.js';
import { argumentsOf, MEMBER_FLAGS } from '../cli/sources/member-flags.js';
import { namedSource } from '../cli/sources/named-source.js';
import { UNPACK_FLAGS } from '../cli/sources/source-flags.js';
import { fileHashKv } from '../tools/files/keys/file-hash-kv.js';
import { withSource } from '../tools/sources/open/open-source.js';

const FLAGS = {
  from: MEMBER_FLAGS.from,
  rev: valueFlag('int', '0', 'hash the history up to this revision; 0 means all of it'),
  ...UNPACK_FLAGS,
};

/**
 * `hashkv`: computes from a file the hash that `endpoint hashkv` gets from a running member, so
 * that the two can be compared (etcd: etcdutl/etcdutl/hashkv_command.go).
 */
export default class HashKv extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Shows a hash of the keys and history in a file';
  static override description =
    'Hashes the keys and history in a database file, a snapshot, or a data directory with the changes in its WAL. A member with this database returns the same hash. The file is only read, so a server may be using it.';
  static override formats = ['simple', 'table', 'json', 'fields'] as const;
  static override usage = 'hashkv <filename>';
  static override examples = ['<%= config.bin %> hashkv backup.db'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdutl'];
  static override flags = FLAGS;
  static override etcdkitFlags = ['from'];

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const positionals = argumentsOf(input);
    const [name] = positionals;
    if (name === undefined || positionals.length !== 1) {
      const message = `accepts 1 arg(s), received ${positionals.length}`;
      throw new CommandFailure(ExitCode.Error, message);
    }
    let shortfalls: readonly Shortfall[] = [];
    await this.print(async (printer) => {
      const { format } = printer;
      const state = flags.rev > 0 ? { revision: flags.rev } : {};
      const source = namedSource(name, {
        terminal: this.terminal,
        flags,
        format,
        state,
        readsRevisions: true,
      });
      const { hash, revision, compactRevision } = await withSource(source, async (opened) => {
        const found = await stateOfSource(opened, this.invocation.program, state.revision);
        shortfalls = found.shortfalls;
        return this.reading('hashing', (onProgress) =>
          fileHashKv(nodeFs, found.path, flags.rev, { onProgress }),
        );
      });
      return printer.fileHashKv({ hash, hashRevision: revision, compactRevision });
    });
    requireNoShortfall(shortfalls);
  }
}
