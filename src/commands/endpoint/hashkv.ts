import { valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import { ENDPOINT_FLAGS, type Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { targetEndpoints } from '../../cli/connection/target-endpoints.js';
import { refuseStrayArguments } from '../../cli/etcdctl/endpoint/stray-arguments.js';
import type { EndpointHashKv as HashKv } from '../../cli/output/printer.js';
import { errorText } from '../../client/errors.js';

const FLAGS = {
  ...ENDPOINT_FLAGS,
  rev: valueFlag('int', '0', 'hash the history up to this revision; 0 means all of it'),
};

/** `endpoint hashkv` (etcd: etcdctl/ctlv3/command/ep_command.go). */
export default class EndpointHashKv extends ClientCommand<typeof FLAGS> {
  static override summary = "Shows a hash of each member's keys and history, to compare members";
  static override formats = ['simple', 'table', 'json', 'jsonl', 'yaml', 'fields', 'csv'] as const;
  static override usage = 'endpoint hashkv';
  static override examples = ['<%= config.bin %> endpoint hashkv --cluster'];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    refuseStrayArguments(this.parsedArguments.positionals, this.invocation.program);
    await this.withSession(async (session, printer) => {
      const found: HashKv[] = [];
      let failure: unknown;
      for (const endpoint of await targetEndpoints(session, session.values.cluster === true)) {
        const client = await session.client([endpoint]);
        try {
          const hashKv = await client.maintenance.hashKv(input.flags.rev, session.deadline());
          found.push({ endpoint, hashKv });
        } catch (error) {
          failure = error;
          this.terminal.error(
            `Failed to get the hash of endpoint ${endpoint} (${errorText(error)})\n`,
          );
        }
      }
      this.terminal.out(printer.endpointHashKv(found));
      if (failure !== undefined) throw callFailure(failure);
    });
  }
}
