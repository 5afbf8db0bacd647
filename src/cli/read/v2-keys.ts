import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { shellWord } from '../../base/shell-word.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { findsV2Keys } from '../../tools/files/snapshots/v2-keys.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import type { Session } from '../connection/session.js';
import type { KeysRequest } from '../sources/open-keys.js';

/**
 * Is called after an empty answer. Programs such as Patroni may keep their keys in the separate
 * store of the v2 API, so that their cluster looks empty.
 * @throws ShortfallError if a running cluster has such keys with the prefix
 */
export async function requireNoV2Keys(
  own: Session,
  request: KeysRequest | undefined,
  prefix: string,
): Promise<void> {
  const place = request === undefined ? '' : String(request.location);
  if (place !== '' && !(await isEndpoint(nodeFs, place))) return;
  const { endpoints, tls } = await own.at(place);
  const answers = await Promise.all(
    endpoints.map((endpoint) =>
      findsV2Keys({ endpoint, tls, environment: nodeEnvironment }, prefix),
    ),
  );
  const endpoint = endpoints[answers.indexOf(true)];
  if (endpoint === undefined) return;
  const url = endpoint.includes('://') ? endpoint : `http${tls ? 's' : ''}://${endpoint}`;
  const text = 'the cluster has keys of the v2 API, which etcdkit does not read';
  const hint = `curl ${shellWord(`${url}/v2/keys/?recursive=true`)} lists them`;
  requireNoShortfall([{ kind: 'unread', text, hint }]);
}
