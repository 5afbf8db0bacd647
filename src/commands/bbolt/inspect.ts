import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';

/**
 * `bbolt inspect`: prints the buckets (the tables) of a database file with their numbers of keys,
 * as JSON. It stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltInspect extends BboltCommand {
  static override summary = 'Shows the tree of buckets and how many keys each has';
  static override usage = 'bbolt inspect <bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt inspect backup.db'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    this.requireExactly(positionals, 1);
    const [path = ''] = positionals;
    const buckets: { name: string; keyN: number }[] = [];
    await this.withFile(path, async (file) => {
      for await (const bucket of file.buckets()) {
        let keyN = 0;
        await file.eachLeaf(bucket, undefined, ({ count }) => {
          keyN += count;
        });
        buckets.push({ name: bucket.name.toString(), keyN });
      }
    });
    const root = { name: 'root', keyN: 0, ...(buckets.length === 0 ? {} : { buckets }) };
    await this.write(`${JSON.stringify(root, null, 4)}\n`);
  }
}
