import { nodeClock } from '../../base/platform/time/node-clock.js';
import { pause } from '../../base/platform/time/pause.js';
import type { FollowStatus } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { RpcDefinition } from '../../protocol/proto/rpc-definition.js';
import { callFailure, type Session } from '../connection/session.js';
import { CommandFailure, ExitCode } from '../exit.js';

/*
 * The connection of `promote` and `delete-moved` to a standby: a cluster whose members run with
 * `serve --follow`, and so copy another cluster until they are promoted.
 */

/**
 * How often the member is asked for its status during a long call, to see that it is still there.
 */
const PROBE_MILLIS = 1000;

/** A member that runs with `--follow`. */
export interface StandbyClient {
  readonly status: FollowStatus;
  /**
   * Makes a call whose time grows with the data. It has no deadline, but fails when the member
   * does not answer another request within the command's timeout.
   */
  readonly call: <Request, Response>(
    method: RpcDefinition<Request, Response, 'unary'>,
    request: Partial<Request>,
  ) => Promise<Response>;
}

/**
 * Connects to the first endpoint that answers.
 * @throws CommandFailure if that member does not run with `--follow`
 */
export async function standbyClient(session: Session): Promise<StandbyClient> {
  const { endpoint, status, errors } = await Promise.any(
    session.endpoints.map(async (each) => {
      const { maintenance } = await session.client([each]);
      const { follow, errors } = await maintenance.status(session.deadline());
      return { endpoint: each, status: follow, errors };
    }),
  ).catch((error: AggregateError) => Promise.reject(error.errors[0]));
  if (status === undefined) {
    throw new CommandFailure(ExitCode.Error, `${endpoint} does not run with --follow`, {
      hint: 'Give the endpoints of the cluster that follows, not those of its source.',
    });
  }
  const client = await session.client([endpoint]);
  return {
    status,
    async call(method, request) {
      const ended = new AbortController();
      const { signal } = ended;
      const probe = async (): Promise<never> => {
        for (;;) {
          await pause(PROBE_MILLIS, { clock: nodeClock, signal });
          signal.throwIfAborted();
          await client.maintenance.status({ ...session.deadline(), signal, expected: 'any' });
        }
      };
      try {
        return await Promise.race([
          client.call(method, request, { signal, expected: 'any' }),
          probe(),
        ]);
      } catch (error) {
        // A standby that has never reached its source refuses only with "no copy yet". The real
        // cause is among the errors in its status, so add those as a hint.
        if (status.phase !== 'copying' || errors.length === 0) throw error;
        const { exitCode, message } = callFailure(error);
        const hint = `${endpoint} reports: ${errors.join('; ')}`;
        throw new CommandFailure(exitCode, message, { cause: error, hint });
      } finally {
        ended.abort();
      }
    },
  };
}
