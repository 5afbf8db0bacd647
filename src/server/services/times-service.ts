import type { Clock } from '../../base/platform/time/clock.js';
import type { TimeKeeper } from '../../member/times/time-keeper.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { TIMES_METHODS } from '../../protocol/proto/times-methods.js';
import type { Callers } from './callers.js';
import { unaryMethod } from './methods.js';

/** The method that lists the times of revisions. Every user may call it, and it needs no leader. */
export function timesMethod(times: TimeKeeper, callers: Callers, clock: Clock): RpcMethod {
  return unaryMethod(TIMES_METHODS.list, async ({ afterRevision }, context) => {
    await callers.known(context);
    return { ...times.page(afterRevision), nowMillis: Math.ceil(clock.wallMillis()) };
  });
}
