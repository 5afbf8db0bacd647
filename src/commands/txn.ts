import { utf8Stream } from '../base/decode-text.js';
import { boolFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { readTxn } from '../cli/etcdctl/txn/read-txn.js';
import { badArguments } from '../cli/exit.js';
import { ENCODING_FLAGS } from '../cli/output/encoding-flags.js';
import { writeOutput } from '../cli/output/output.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import { LineReader } from '../cli/terminal/line-reader.js';

const FLAGS = {
  interactive: boolFlag('prompt for each part of the transaction', { short: 'i' }),
  ...ENCODING_FLAGS,
};

/** `txn` (etcd: etcdctl/ctlv3/command/txn_command.go). */
export default class Txn extends ClientCommand<typeof FLAGS> {
  static override summary = 'Runs conditions and requests as one atomic transaction';
  static override description =
    `Reads a transaction from standard input and runs it in one atomic step.

The input has three parts, with one item per line and an empty line after each part:
1. the conditions,
2. the requests (get, put, del) to run if every condition holds,
3. the requests to run otherwise.

This input takes a job if nobody has it, and otherwise prints who has it:

create("job") = "0"

put job "worker-1"

get job

A condition compares the value, version, create (revision), mod (revision) or lease of a key
using =, !=, < or >. A lease id is hexadecimal, as lease grant prints it. The decimal form of JSON is accepted for the ids that etcd chooses.`;
  static override knownAs = ['transaction|multi|begin|commit|cas|incr|decr|mset|getset => --help'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'txn [options]';
  static override examples = [
    'printf \'version("greeting") = "1"\\n\\nput greeting again\\n\\nget greeting\\n\\n\' | <%= config.bin %> txn',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  static override hasShortcut = true;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (input.positionals.length > 0) throw badArguments('txn command does not accept argument');
    await this.withClient('none', async ({ client, printer }) => {
      const reader = new LineReader(utf8Stream(this.terminal.stdin));
      // If the input ends too early, etcdctl prints only `EOF`. A person gets an explanation too,
      // but a script that calls `etcdctl` gets exactly the original error.
      const explainsEnd =
        this.invocation.program === 'etcdkit' || this.terminal.errorIsTerminal === true;
      const request = await readTxn(
        reader,
        this.terminal,
        input.flags.interactive,
        explainsEnd,
        // A lease that has just expired has no time left, but still has its keys.
        async (ID) => (await client.lease.timeToLive({ ID })).grantedTTL > 0,
      );
      await writeOutput(this.terminal, printer.txnOutput(await client.kv.txn(request)));
    });
  }
}
