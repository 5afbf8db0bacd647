import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { MemberChoice } from '../../tools/backup/segments/member-choice.js';
import { GaveUpError } from '../../tools/backup/segments/outage.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { callFailure, type Session } from '../frame/connection/session.js';
import { backupFailure } from './backup-failure.js';

/*
 * Connects `backup follow` to its cluster, and turns its errors into exit codes.
 */

/**
 * Returns the client with which the backup follower watches the cluster. If there are several
 * endpoints, the client is connected to just one, which `MemberChoice` picks. The backup follower
 * calls `chooseMember` to pick again, for example when its member is cut off from the others.
 * @throws CommandFailure, RpcError, ToolError
 */
export async function followerClient(
  session: Session,
  onWarning: (warning: string) => void,
): Promise<{ readonly client: Client; readonly chooseMember?: () => Promise<void> }> {
  if (session.endpoints.length < 2) return { client: await session.client() };
  const choice = new MemberChoice(onWarning);
  const choose = async (): Promise<string> => {
    const own = session.another();
    const clients = new Map<string, Promise<Client>>();
    return choice
      .next({
        endpoints: session.endpoints,
        connect(endpoint) {
          const client = clients.get(endpoint) ?? own.client([endpoint]);
          clients.set(endpoint, client);
          return client;
        },
        callOptions: () => session.deadline(),
        clock: nodeClock,
      })
      .finally(() => own.close());
  };
  const client = await session.client([await choose()]);
  return { client, chooseMember: async () => client.setEndpoints([await choose()]) };
}

/**
 * Returns the failure with which `backup follow` ends. If it has given up after a long outage, the
 * exit code is that of the error which caused the outage.
 */
export function followerFailure(error: unknown): unknown {
  const cause = error instanceof GaveUpError ? error.cause : error;
  const failure =
    cause instanceof RpcError ? callFailure(cause, ExitCode.BadConnection) : backupFailure(cause);
  if (!(error instanceof GaveUpError)) return failure;
  const exitCode = failure instanceof CommandFailure ? failure.exitCode : ExitCode.Error;
  const hint = '--give-up-after sets how long backup follow keeps trying';
  return new CommandFailure(exitCode, error.message, { cause, hint });
}
