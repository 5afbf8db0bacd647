import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import { MemberChoice } from '../../tools/backup/segments/member-choice.js';
import type { Session } from '../frame/connection/session.js';

/**
 * Connects a follower to one of the session's endpoints. `chooseMember` moves the client to the
 * member that is best then.
 * @throws CommandFailure, RpcError, ToolError
 */
export async function followedClient(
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
