/** Finds out whether the user's login serves for the commands that the doctor advises. */

import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { needsRoot } from '../advice.js';
import type { Facts } from '../facts.js';
import { knownMembers } from '../member-settings.js';
import { answering } from '../member-state.js';
import { NEEDS_LOGIN } from '../rules/connection.js';
import { diagnose } from '../rules/diagnose.js';
import { notesOf } from '../rules/notes.js';
import type { ClusterAccess } from './examined-server.js';

/** @param client undefined if no member has let the doctor in */
export async function examineLogin(
  facts: Facts,
  client: Client | undefined,
  access: ClusterAccess,
): Promise<Pick<Facts, 'isLoginForeign' | 'rootRole'>> {
  const hasLogin = (facts.loginVariables ?? []).length > 0;
  const isForeign = hasLogin && (await isLoginForeign(facts, access));
  const commands = diagnose(facts).flatMap(({ next }) =>
    next.flatMap(({ command }) => command ?? []),
  );
  const isNeeded = [...commands, ...notesOf(facts)].some(needsRoot);
  const rootRole = isNeeded ? await rootRoleAt(client, access) : undefined;
  return {
    isLoginForeign: isForeign,
    ...(rootRole && { rootRole }),
  };
}

async function isLoginForeign(facts: Facts, { withholdsLogin }: ClusterAccess): Promise<boolean> {
  if (withholdsLogin === undefined) return false;
  const [asked = []] = [answering(facts), facts.servers].filter(({ length }) => length > 0);
  const endpoints =
    asked.length > 0
      ? asked.map(({ endpoint }) => endpoint)
      : knownMembers(facts).flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  // One is enough: the cluster may list the others under addresses that do not confirm it.
  const withheld = await Promise.all(endpoints.map((endpoint) => withholdsLogin([endpoint])));
  return withheld.length > 0 && !withheld.includes(false);
}

/**
 * Asks for the hash at a revision that does not exist. A member checks the role first, and hashes
 * nothing. A question about users or roles would be written to the log of Raft.
 */
async function rootRoleAt(
  client: Client | undefined,
  access: ClusterAccess,
): Promise<Facts['rootRole']> {
  const unknown = access.hasLogin ? 'unknown' : undefined;
  if (client === undefined) return unknown;
  try {
    await client.maintenance.hashKv(Number.MAX_SAFE_INTEGER, access.callOptions());
    return undefined;
  } catch (error) {
    // For this call, etcd 3.4 has the words of a refusal without its code.
    if (NEEDS_LOGIN.test(errorText(error))) return 'lacking';
    return isEtcdError(error, 'FutureRev') ? undefined : unknown;
  }
}
