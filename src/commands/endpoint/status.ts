import { ClientCommand } from '../../cli/bases/client-command.js';
import { ENDPOINT_FLAGS, type Section } from '../../cli/catalog/programs.js';
import { targetEndpoints } from '../../cli/connection/target-endpoints.js';
import { refuseStrayArguments } from '../../cli/etcdctl/endpoint/stray-arguments.js';
import { reportedFailure } from '../../cli/exit.js';
import type { EndpointStatus as Status } from '../../cli/output/printer.js';
import { errorText } from '../../client/errors.js';

/** `endpoint status` (etcd: etcdctl/ctlv3/command/ep_command.go). */
export default class EndpointStatus extends ClientCommand<typeof ENDPOINT_FLAGS> {
  static override summary = 'Shows the version, database size and Raft state of each member';
  static override description =
    `Shows the state of each member in --endpoints. The simple format has one line per member, with
commas between the values; -w table shows the same values under headings.`;
  static override knownAs = [
    'status|info|cluster-info|leader',
    'cluster|member|server status|info',
    'operator raft list-peers => --cluster -w table',
  ];
  static override formats = ['simple', 'table', 'json', 'jsonl', 'yaml', 'fields', 'csv'] as const;
  static override usage = 'endpoint status';
  static override examples = ['<%= config.bin %> endpoint status --cluster -w table'];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = ENDPOINT_FLAGS;

  protected override async execute(): Promise<void> {
    refuseStrayArguments(this.parsedArguments.positionals, this.invocation.program);
    await this.withSession(async (session, printer) => {
      const found: Status[] = [];
      let failure: unknown;
      const endpoints = await targetEndpoints(session, session.values.cluster === true);
      for (const endpoint of endpoints) {
        const client = await session.client([endpoint]);
        try {
          const status = await client.maintenance.status(session.deadline());
          found.push({ endpoint, status });
        } catch (error) {
          failure ??= error;
          this.terminal.error(
            `Failed to get the status of endpoint ${endpoint} (${errorText(error)})\n`,
          );
          await this.tellBrokenLayer(session, error);
        }
      }
      this.terminal.out(printer.endpointStatus(found));
      if (found.length < endpoints.length) throw reportedFailure(failure);
    });
  }
}
