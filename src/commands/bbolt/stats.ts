import { argumentBytes } from '../../base/argument-bytes.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { TreeStatistics } from '../../tools/files/bbolt/tree-statistics.js';

/**
 * `bbolt stats`: reports how many pages the buckets (the tables) of a database file use, and how
 * full they are. It stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltStats extends BboltCommand {
  static override summary = 'Counts the pages, keys and bytes of buckets';
  static override description =
    'Reads all buckets, or those whose names start with a prefix, and prints how many pages and keys they have and how full the pages are.';
  static override usage = 'bbolt stats <bbolt-file> [prefix]';
  static override examples = ['<%= config.bin %> bbolt stats backup.db'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    const [path, prefix = ''] = positionals;
    if (path === undefined || positionals.length > 2) {
      const text = `accepts between 1 and 2 arg(s), received ${positionals.length}`;
      throw new CommandFailure(ExitCode.Error, text);
    }
    const start = argumentBytes(prefix);
    const statistics = new TreeStatistics();
    const pageBytes = await this.withFile(path, async (file) => {
      for await (const bucket of file.buckets()) {
        if (bucket.name.subarray(0, start.length).equals(start)) await statistics.add(file, bucket);
      }
      return file.pageBytes;
    });
    await this.write(report(statistics, pageBytes));
  }
}

function report(statistics: TreeStatistics, pageBytes: number): string {
  const { branches, leaves, buckets, inlineBuckets, inlineBytes, keys, depth } = statistics;
  const branchBytes = (branches.pages + branches.overflowPages) * pageBytes;
  const leafBytes = (leaves.pages + leaves.overflowPages) * pageBytes;
  return `Aggregate statistics for ${buckets} buckets

Page count statistics
\tNumber of logical branch pages: ${branches.pages}
\tNumber of physical branch overflow pages: ${branches.overflowPages}
\tNumber of logical leaf pages: ${leaves.pages}
\tNumber of physical leaf overflow pages: ${leaves.overflowPages}
Tree statistics
\tNumber of keys/value pairs: ${keys}
\tNumber of levels in B+tree: ${depth}
Page size utilization
\tBytes allocated for physical branch pages: ${branchBytes}
\tBytes actually used for branch data: ${share(branches.usedBytes, branchBytes)}
\tBytes allocated for physical leaf pages: ${leafBytes}
\tBytes actually used for leaf data: ${share(leaves.usedBytes, leafBytes)}
Bucket statistics
\tTotal number of buckets: ${buckets}
\tTotal number on inlined buckets: ${share(inlineBuckets, buckets)}
\tBytes used for inlined buckets: ${share(inlineBytes, leaves.usedBytes)}
`;
}

function share(part: number, whole: number): string {
  return `${part} (${whole === 0 ? 0 : Math.trunc((part * 100) / whole)}%)`;
}
