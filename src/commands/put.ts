import type { ParsedArguments } from '../cli/args/flag-set.js';
import { CONFIRM_FLAGS } from '../cli/args/grammar.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { PUT_FLAGS, PUT_USAGE, putRequest } from '../cli/etcdctl/kv/put.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import { LineReader } from '../cli/terminal/line-reader.js';

const FLAGS = { ...PUT_FLAGS, ...CONFIRM_FLAGS };

/** `put` (etcd: etcdctl/ctlv3/command/put_command.go). */
export default class Put extends ClientCommand<typeof FLAGS> {
  static override summary = 'Sets the value of a key';
  static override description = `
Sets the value of a key, and creates the key if it does not exist.

Without <value>, the value is read from standard input, unless --ignore-value is given:

$ put <key> < file

A key or value that starts with '-' would be taken for a flag. Write '--' before it:

$ put <key> -- -1`;
  static override knownAs = [
    'set|write|add|insert|update|store|hset KEY VALUE',
    'mk|create|setnx KEY VALUE => KEY VALUE # "put" also overwrites; "txn" can test first that the key is new',
    'put|set|mk|update KEY VALUE --ttl|--ex|--expire=SECONDS => KEY VALUE --lease NEW_LEASE # A key expires with its lease',
    'put|set KEY VALUE ex SECONDS => KEY VALUE --lease NEW_LEASE # A key expires with its lease',
    'setex KEY SECONDS VALUE => KEY VALUE --lease NEW_LEASE # A key expires with its lease',
    'expire KEY SECONDS => KEY --ignore-value --lease NEW_LEASE # A key expires with its lease',
    'persist KEY => KEY --ignore-value # A key that is written without a lease stays',
  ];
  static override formats = RESPONSE_FORMATS;
  static override usage = PUT_USAGE;
  static override examples = [
    '<%= config.bin %> put greeting hello',
    '<%= config.bin %> put greeting hello --lease 694d71ddacfda227',
    '<%= config.bin %> put settings < settings.json',
  ];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(CONFIRM_FLAGS);
  static override hasShortcut = true;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const readInput = () => new LineReader(this.terminal.stdin).readRest();
    const request = await putRequest(input.positionals, input.flags, readInput);
    await this.withClient('before-setup', async (context) => {
      const { client, printer, options } = context;
      if (!input.flags['dry-run'])
        return this.terminal.out(printer.put(await client.kv.put(request, options)));
      const { key, value, lease } = request;
      const { count } = await client.kv.range({ key, countOnly: true }, options);
      const { checkOneWrite } = await import('../cli/write/unchecked.js');
      const write = { key, content: { value, lease } };
      const unchecked = await checkOneWrite(write, context, this.terminal);
      const change = count > 0 ? 'replaced' : 'created';
      this.terminal.error(`Dry run: the key would be ${change}\n`);
      if (printer.format === 'json')
        this.terminal.out(`${JSON.stringify({ dry_run: true, change, unchecked })}\n`);
    });
  }
}
