import { formatGoMillis } from '../../base/go-format.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import { ENDPOINT_FLAGS, type Section } from '../../cli/frame/catalog/programs.js';
import type { Session } from '../../cli/frame/connection/session.js';
import { targetEndpoints } from '../../cli/frame/connection/target-endpoints.js';
import type { EndpointHealth as Health } from '../../cli/output/printer.js';
import { errorText } from '../../client/errors.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { type AlarmMember, AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

/** `endpoint health` (etcd: etcdctl/ctlv3/command/ep_command.go). */
export default class EndpointHealth extends ClientCommand<typeof ENDPOINT_FLAGS> {
  static override summary = 'Tests whether each member can serve requests';
  static override knownAs = [
    'health|ping|healthz|healthcheck',
    'cluster-health => --cluster',
    'cluster|member|check health => --cluster',
  ];
  static override formats = [
    'simple',
    'table',
    'json',
    'jsonl',
    'yaml',
    'fields',
    'junit',
  ] as const;
  static override usage = 'endpoint health';
  static override examples = ['<%= config.bin %> endpoint health --cluster'];
  static override section: Section = 'Cluster maintenance commands';
  static override flags = ENDPOINT_FLAGS;
  static override hasShortcut = true;
  protected override readonly loggerName = 'client';

  protected override async execute(): Promise<void> {
    await this.withSession(async (session, printer) => {
      const endpoints = await targetEndpoints(session, session.values.cluster === true);
      // The results, in the order in which the endpoints answer.
      const found: Health[] = [];
      const failures: unknown[] = [];
      await Promise.all(
        endpoints.map(async (endpoint) => {
          found.push(await this.#checkHealth(session, endpoint, failures));
        }),
      );
      const { stdout, stderr } = printer.endpointHealth(found);
      this.terminal.out(stdout);
      this.terminal.error(stderr);
      for (const failure of failures) await this.tellBrokenLayer(session, failure);
      if (found.some(({ health }) => !health)) {
        throw new CommandFailure(ExitCode.Error, 'unhealthy cluster');
      }
    });
  }

  /** An endpoint is healthy if a linearizable read succeeds and the list of alarms is empty. */
  async #checkHealth(session: Session, endpoint: string, failures: unknown[]): Promise<Health> {
    let started = nodeClock.monotonicMillis();
    const result = (error: string): Health => ({
      endpoint,
      health: error === '',
      took: formatGoMillis(nodeClock.monotonicMillis() - started),
      error,
    });
    try {
      const client = await session.client([endpoint]);
      started = nodeClock.monotonicMillis();
      const options = session.deadline();
      await client.kv.range({ key: Buffer.from('health') }, options).catch((error) => {
        // A read that was denied for lack of permission also went through consensus, so the
        // endpoint is healthy.
        if (!isEtcdError(error, 'PermissionDenied')) throw error;
      });
      const healthy = result('');
      const alarms = await client.maintenance.alarmList(options).then(
        (response) => response.alarms,
        () => undefined,
      );
      const error = alarms === undefined ? 'Unable to fetch the alarm list' : alarmText(alarms);
      return { ...healthy, health: error === '', error };
    } catch (error) {
      failures.push(error);
      return result(errorText(error));
    }
  }
}

function alarmText(alarms: readonly AlarmMember[]): string {
  if (alarms.length === 0) return '';
  const words = alarms.map(({ alarm }) => {
    if (alarm === AlarmType.NOSPACE) return 'NOSPACE ';
    return alarm === AlarmType.CORRUPT ? 'CORRUPT ' : 'UNKNOWN ';
  });
  return `Active Alarm(s): ${words.join('')}`;
}
