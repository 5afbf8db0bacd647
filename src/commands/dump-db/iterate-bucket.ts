import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DumpCommand } from '../../cli/bases/dump-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { decodedJson, decodedText, rowJson, rowText } from '../../cli/files/dump-rows.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { type Database, findBucket, type Row } from '../../storage/offline/database.js';
import { readDatabase } from '../../tools/files/database/database.js';
import { decodeRow } from '../../tools/files/database/decode-row.js';

const FLAGS = {
  ...MEMBER_FLAGS,
  limit: valueFlag('uint', '0', 'print at most this many rows; 0 means all'),
  decode: boolFlag('show the fields of each row instead of its bytes'),
};

/** `dump-db iterate-bucket` (etcd: tools/etcd-dump-db/main.go). */
export default class IterateBucket extends DumpCommand<typeof FLAGS> {
  static override summary = 'Prints the rows of a bucket, from the last to the first';
  static override formats = ['simple', 'json'] as const;
  static override hasNumericIds = true;
  static override usage = 'dump-db iterate-bucket [data dir or db file path] [bucket name]';
  static override examples = [
    '<%= config.bin %> dump-db iterate-bucket default.etcd key --limit 10 --decode',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd-dump-db'];
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(MEMBER_FLAGS);

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const text = '2 arguments';
    const [path = '', bucket = ''] = await this.requireArguments(input, 2, text);
    const asJson = this.requireFormat() === 'json';
    const limit = flags.limit === 0n ? Number.POSITIVE_INFINITY : Number(flags.limit);
    await this.dumping(path, () =>
      readDatabase(nodeFs, path, (database) => {
        const show = (row: Row): string => {
          if (!flags.decode) return asJson ? rowJson(row).toString() : rowText(row);
          const decoded = decodeRow(database.path, bucket, row);
          return asJson ? decodedJson(decoded).toString() : decodedText(decoded);
        };
        return this.writeLines(lines(database, bucket, limit, show));
      }),
    );
  }
}

async function* lines(
  database: Database,
  name: string,
  limit: number,
  show: (row: Row) => string,
): AsyncGenerator<string> {
  const bucket = await findBucket(database, name);
  if (bucket === undefined) throw new CommandFailure(ExitCode.Error, `got nil bucket for ${name}`);
  let left = limit;
  // etcd-dump-db prints the keys from the last to the first.
  for await (const rows of bucket.rows({ reverse: true })) {
    for (const row of rows) {
      if (left-- <= 0) return;
      yield show(row);
    }
  }
}
