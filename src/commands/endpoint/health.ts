import { ClientCommand } from '../../cli/bases/client-command.js';
import { ENDPOINT_FLAGS, type Section } from '../../cli/catalog/programs.js';
import { targetEndpoints } from '../../cli/connection/target-endpoints.js';
import { checkHealth } from '../../cli/etcdctl/endpoint/health-check.js';
import { refuseStrayArguments } from '../../cli/etcdctl/endpoint/stray-arguments.js';
import { reportedFailure } from '../../cli/exit.js';
import type { EndpointHealth as Health } from '../../cli/output/printer.js';

/** `endpoint health` (etcd: etcdctl/ctlv3/command/ep_command.go). */
export default class EndpointHealth extends ClientCommand<typeof ENDPOINT_FLAGS> {
  static override summary = 'Checks the health of each endpoint';
  static override knownAs = [
    'health|ping|healthz|healthcheck',
    'cluster-health => --cluster',
    'cluster|member|check health => --cluster',
  ];
  static override formats = ['simple', 'table', 'json', 'jsonl', 'yaml', 'fields', 'csv'] as const;
  static override usage = 'endpoint health';
  static override examples = ['<%= config.bin %> endpoint health --cluster'];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = ENDPOINT_FLAGS;
  static override hasShortcut = true;
  protected override readonly loggerName = 'client';

  protected override async execute(): Promise<void> {
    refuseStrayArguments(this.parsedArguments.positionals, this.invocation.program);
    await this.withSession(async (session, printer) => {
      const endpoints = await targetEndpoints(session, session.values.cluster === true);
      // The results, in the order in which the endpoints answer.
      const found: Health[] = [];
      const failures: unknown[] = [];
      await Promise.all(
        endpoints.map(async (endpoint) => {
          found.push(await checkHealth(session, endpoint, (error) => failures.push(error)));
        }),
      );
      const { stdout, stderr } = printer.endpointHealth(found);
      this.terminal.out(stdout);
      this.terminal.error(stderr);
      for (const failure of failures) await this.tellBrokenLayer(session, failure);
      if (found.some(({ health }) => !health)) {
        throw reportedFailure(failures[0], 'unhealthy cluster');
      }
    });
  }
}
