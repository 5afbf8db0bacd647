import { ClientCommand, prefixRange, SortOrder, SortTarget, valueFlag } from 'etcdkit/plugin';

export default class Recent extends ClientCommand {
  static summary = 'Gets the keys that changed last';
  static usage = 'recent [options] [prefix]';
  static examples = ['<%= config.bin %> recent /app/ --limit 3'];
  static section = 'Key-value commands';
  static flags = { limit: valueFlag('int', '10', 'maximum number of keys') };

  async execute({ flags, positionals: [prefix = ''] }) {
    await this.withClient('after-setup', async ({ client, printer, options }) => {
      const order = { sortTarget: SortTarget.MOD, sortOrder: SortOrder.DESCEND };
      const request = { ...prefixRange(prefix), ...order, limit: flags.limit };
      this.terminal.out(printer.get(await client.kv.range(request, options)));
    });
  }
}
