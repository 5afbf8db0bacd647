import { setTimeout as sleep } from 'node:timers/promises';
import { valueFlag } from '../../base/flags/declaration.js';
import { HOUR } from '../../base/period.js';
import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import { ENDPOINT_FLAGS, type ProgramName, type Section } from '../../cli/catalog/programs.js';
import { callFailure, type Session } from '../../cli/connection/session.js';
import { targetEndpoints } from '../../cli/connection/target-endpoints.js';
import { badArguments } from '../../cli/exit.js';
import { clientLines, clientRecord, type MemberClients } from '../../cli/top/client-report.js';
import { loadsBetween, readClientList } from '../../client/client-loads.js';
import { errorText } from '../../client/errors.js';

const FLAGS = {
  ...ENDPOINT_FLAGS,
  interval: valueFlag('duration', '1s', 'time over which the rates are measured'),
};

const MIN_INTERVAL_MILLIS = 100;
const MAX_INTERVAL_MILLIS = HOUR;

/**
 * `endpoint clients`, which only etcdkit has: lists the clients that are connected to each member,
 * with their rates of requests.
 */
export default class EndpointClients extends ClientCommand<typeof FLAGS> {
  static override summary = 'Lists the clients of each member, the busiest first';
  static override description =
    'Shows each connection with its user, address, rates, bytes, time spent, watchers, memory and refusals, and what the rules of --limits-file have done. Needs the root role if authentication is on. A member that runs etcd has no such list.';
  static override knownAs = ['clients|connections', 'client list'];
  static override formats = ['simple', 'json', 'jsonl'] as const;
  static override usage = 'endpoint clients';
  static override examples = [
    '<%= config.bin %> endpoint clients --cluster',
    "# The busiest client\n<%= config.bin %> endpoint clients -w json | jq '.[0].clients[0]'",
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    noArguments(input.positionals, 'endpoint clients takes no arguments; use --endpoints');
    const { interval } = input.flags;
    if (interval < MIN_INTERVAL_MILLIS || interval > MAX_INTERVAL_MILLIS) {
      throw badArguments('--interval must be from 100ms to 1h');
    }
    const format = this.requireFormat();
    await this.withSession(async (session) => {
      const endpoints = await targetEndpoints(session, session.values.cluster === true);
      const results = await Promise.allSettled(
        endpoints.map((endpoint) => measure(session, endpoint, interval)),
      );
      const members = results.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
      const records = members.map(clientRecord);
      if (format === 'simple')
        await this.write(
          members.map((each) => `${clientLines(each, true).join('\n')}\n`).join('\n'),
        );
      else
        for (const json of format === 'json' ? [records] : records)
          await this.write(`${JSON.stringify(json)}\n`);
      for (const [at, result] of results.entries()) {
        if (result.status === 'fulfilled') continue;
        this.terminal.error(
          `Failed to list the clients of endpoint ${endpoints[at]} (${errorText(result.reason)})\n`,
        );
      }
      const failure = results.find((each) => each.status === 'rejected');
      if (failure !== undefined) throw callFailure(failure.reason);
    });
  }
}

/** Reads a member's counters for each client twice, and computes the rates from the difference. */
async function measure(session: Session, endpoint: string, millis: number): Promise<MemberClients> {
  const client = await session.client([endpoint]);
  const before = await readClientList(client, () => session.deadline());
  await sleep(millis);
  const list = await readClientList(client, () => session.deadline());
  return { endpoint, list, loads: loadsBetween(before, list) };
}
