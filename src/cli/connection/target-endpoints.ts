/** Helpers for the commands that talk to each member separately, such as `endpoint status`. */

import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import { badArguments, ExitCode } from '../exit.js';
import { callFailure, type Session } from './session.js';

/**
 * Returns the endpoints that a command queries one by one: the client URLs of all members if
 * `--cluster` is set, otherwise the value of `--endpoints`.
 * @throws CommandFailure if the members cannot be listed
 */
export async function targetEndpoints(
  session: Session,
  cluster: boolean,
): Promise<readonly string[]> {
  if (!cluster) return session.flags.endpoints;
  try {
    const client = await session.client(session.endpoints, ExitCode.Error);
    const { members } = await client.cluster.memberList(true, session.deadline());
    return members.flatMap((member) => member.clientURLs);
  } catch (error) {
    throw callFailure(
      error,
      ExitCode.Error,
      (text) => `failed to fetch endpoints from etcd cluster member list: ${text}`,
    );
  }
}

/**
 * Checks an endpoint that is given as an argument to a command that goes on to connect to all other
 * members, such as `doctor`. `context:NAME` is refused there: it would supply certificates for this
 * one connection only, while `--context NAME` supplies them for all.
 * @throws CommandFailure for `context:NAME`
 */
export function plainEndpoint(text: string): string {
  const name = contextNameIn(text);
  if (name !== undefined) throw badArguments(`write --context ${name} instead of ${text}`);
  return text;
}
