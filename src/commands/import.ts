import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/client-command.js';
import { isRepeatable, readRecordFile } from '../cli/keys/record-file.js';
import { countsJson, countsText, WRITE_FLAGS, writeKeys } from '../cli/keys/write-keys.js';
import type { ProgramName, Section } from '../cli/programs.js';
import type { GuardedWrite } from '../client/bulk-write.js';

const FLAGS = WRITE_FLAGS;

type Input = ParsedArguments<typeof FLAGS>;

/** `import`, which only etcdkit has: writes keys from a file of JSON lines. */
export default class Import extends ClientCommand<typeof FLAGS> {
  static override summary = 'Writes keys from a file of JSON lines';
  static override description =
    'Writes the keys of a file with one JSON object per line, as "del --save-to", "get -w jsonl" and "diff -w jsonl" write it. A key is written only if it has not been changed since the revision in the file, unless --overwrite is set. It can be repeated after an interruption. "-" reads from stdin.';
  static override usage = 'import [options] <file>';
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({ flags, positionals }: Input): Promise<void> {
    const path = singleArgument(positionals, 'import needs one file, or - for stdin');
    const asJson = this.requireFormat('simple', 'json') === 'json';
    const read = () => readRecordFile(path, this.terminal);
    // Read the whole file first, to find errors before anything is written.
    if (await isRepeatable(path)) for await (const _writes of read());
    await this.withSession(async (session) => {
      const writes = flags.overwrite ? withoutGuards(read()) : read();
      const counts = await writeKeys(writes, session, this.terminal, flags);
      const done = flags['dry-run'] ? 'would be written' : 'written';
      await this.write(asJson ? countsJson(counts) : countsText(counts, done));
    });
  }
}

async function* withoutGuards(batches: AsyncIterable<GuardedWrite[]>) {
  for await (const writes of batches) {
    yield writes.map((write) => ({ ...write, notAfter: undefined }));
  }
}
