import { isError } from '../../../base/errors.js';
import { isOfSeries } from '../../../base/release.js';
import type { HttpServer } from '../../../client/http-request.js';

/*
 * Up to release 3.5, etcd has a second, separate store of keys for its old v2 API. No snapshot
 * includes those keys. A backup therefore looks whether the member has any, and warns if so.
 */

/** Time limit of the whole search. */
const SEARCH_MILLIS = 5000;
/**
 * If the v2 store has more directories than this, the search stops and assumes that it has keys.
 */
const MAX_DIRECTORIES = 32;

interface V2Node {
  readonly key?: string;
  readonly dir?: boolean;
  readonly nodes?: readonly V2Node[];
}

/**
 * Whether a member has keys in the store of the v2 API, which etcd has up to release 3.5. Returns
 * false if it does not serve that API at this endpoint.
 */
export async function servesV2Keys(server: HttpServer, serverVersion: string): Promise<boolean> {
  return isOfSeries(serverVersion, '3.0', '3.5') && findsV2Keys(server, '');
}

/** Like {@link servesV2Keys}, for the keys with a prefix, and a server of any release. */
export async function findsV2Keys(server: HttpServer, prefix: string): Promise<boolean> {
  // The v2 API puts a slash before every key.
  const start = prefix.replace(/^\/?/, '/');
  const mayHavePrefix = ({ key = '/', dir }: V2Node): boolean =>
    key.startsWith(start) || (dir === true && start.startsWith(`${key}/`));
  const { httpRequest } = await import('../../../client/http-request.js');
  const signal = AbortSignal.timeout(SEARCH_MILLIS);
  const directories = ['/'];
  for (const directory of directories) {
    const path = `/v2/keys${directory.split('/').map(encodeURIComponent).join('/')}`;
    const answer = await httpRequest(server, { path }, signal).catch(noAnswer);
    // The root has answered, so the API is served. A subdirectory without an answer is probably too
    // large to be listed in time, and so is not empty.
    if (answer === undefined && directory !== '/') return true;
    const { node, errorCode } = parsed(answer?.body ?? '');
    // The v2 API has users of its own. Somebody who has set them up has keys to protect.
    if (answer?.status === 401 && errorCode !== undefined) return true;
    const children = Array.isArray(node?.nodes)
      ? (node.nodes as readonly V2Node[]).filter(mayHavePrefix)
      : [];
    if (children.some(({ dir }) => dir !== true)) return true;
    directories.push(...children.slice(0, MAX_DIRECTORIES).map(({ key }) => String(key)));
    if (directories.length > MAX_DIRECTORIES) return true;
  }
  return false;
}

/**
 * Treats a failed request as "no answer". That is normal: a port or a proxy may serve only gRPC.
 */
function noAnswer(error: unknown): undefined {
  if (!isError(error)) throw error;
}

function parsed(body: string): { readonly node?: V2Node; readonly errorCode?: number } {
  try {
    return { ...JSON.parse(body) };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return {};
  }
}
