import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DumpCommand } from '../../cli/bases/dump-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { JsonObject } from '../../cli/output/go-json.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { databasePath } from '../../tools/files/database/database.js';
import { fileHash } from '../../tools/files/database/file-hash.js';

/** `dump-db hash` (etcd: tools/etcd-dump-db/main.go). */
export default class Hash extends DumpCommand {
  static override summary = 'Prints a checksum of the contents of a database';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'dump-db hash [data dir or db file path]';
  static override examples = ['<%= config.bin %> dump-db hash default.etcd'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd-dump-db'];
  static override flags = MEMBER_FLAGS;
  static override etcdkitFlags = Object.keys(MEMBER_FLAGS);

  protected override async execute(input: ParsedArguments): Promise<void> {
    const [path = ''] = await this.requireArguments(input, 1, 'at least 1 argument');
    const format = this.requireFormat();
    await this.dumping(path, async () => {
      const file = await databasePath(nodeFs, path);
      const hash = await this.reading('hashing', (onProgress) =>
        fileHash(nodeFs, file, onProgress),
      );
      const json = new JsonObject().requiredString('path', file).requiredNumber('hash', hash);
      const text = format === 'json' ? json.toString() : `db path: ${file}\nHash: ${hash}`;
      await this.write(`${text}\n`);
    });
  }
}
