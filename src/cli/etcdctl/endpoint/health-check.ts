/** The test that `endpoint health` runs on each endpoint. Its steps and texts are etcdctl's. */

import { formatGoMillis } from '../../../base/go-format.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { errorText } from '../../../client/errors.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { type AlarmMember, AlarmType } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Session } from '../../connection/session.js';
import type { EndpointHealth } from '../../output/printer.js';

/**
 * An endpoint is healthy if a linearizable read succeeds and the list of alarms is empty. Such a
 * read needs a leader and a majority of the members, so it tests the cluster too.
 * @param onFailure gets the error if the login or the read fails, so that the command can explain
 *   it
 */
export async function checkHealth(
  session: Session,
  endpoint: string,
  onFailure: (error: unknown) => void,
): Promise<EndpointHealth> {
  let started = nodeClock.monotonicMillis();
  const elapsed = (): string => formatGoMillis(nodeClock.monotonicMillis() - started);
  try {
    const client = await session.client([endpoint]);
    // The reported time is that of the read, without the login and the request for the alarms.
    started = nodeClock.monotonicMillis();
    const options = session.deadline();
    await client.kv.range({ key: Buffer.from('health') }, options).catch((error) => {
      // A read that was denied for lack of permission also went through consensus, so the
      // endpoint is healthy.
      if (!isEtcdError(error, 'PermissionDenied')) throw error;
    });
    const took = elapsed();
    const error = await client.maintenance.alarmList(options).then(
      ({ alarms }) => alarmText(alarms),
      () => 'Unable to fetch the alarm list',
    );
    return { endpoint, health: error === '', took, error };
  } catch (failure) {
    onFailure(failure);
    const error = errorText(failure);
    return { endpoint, health: error === '', took: elapsed(), error };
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
