import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DumpCommand } from '../../cli/bases/dump-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { JsonObject } from '../../cli/output/go-json.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import type { Database } from '../../storage/offline/database.js';
import { readDatabase } from '../../tools/files/database/database.js';

/** `dump-db list-bucket` (etcd: tools/etcd-dump-db/main.go). */
export default class ListBucket extends DumpCommand {
  static override summary = 'Prints the names of the buckets';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'dump-db list-bucket [data dir or db file path]';
  static override examples = ['<%= config.bin %> dump-db list-bucket default.etcd'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd-dump-db'];
  static override flags = MEMBER_FLAGS;
  static override etcdkitFlags = Object.keys(MEMBER_FLAGS);

  protected override async execute(input: ParsedArguments): Promise<void> {
    const [path = ''] = await this.requireArguments(input, 1, 'at least 1 argument');
    const format = this.requireFormat();
    await this.dumping(path, () =>
      readDatabase(nodeFs, path, (database) => this.writeLines(names(database, format === 'json'))),
    );
  }
}

async function* names(database: Database, asJson: boolean): AsyncGenerator<string> {
  for await (const { name } of database.buckets()) {
    yield asJson ? new JsonObject().requiredString('bucket', name).toString() : name;
  }
}
