import type { IncomingMessage, ServerResponse } from 'node:http';
import { normalize } from 'node:path/posix';
import type { Clients } from '../../protocol/grpc/clients/clients.js';
import { reply } from '../../protocol/net/responses.js';
import { gatewayPath } from '../http/gateway-path.js';
import type { JsonGateway } from './json-gateway.js';
import { HttpReply } from './reply.js';

/** Creates the endpoint for all paths below `/v3/`. */
export function gatewayEndpoint(gateway: JsonGateway, clients: Clients) {
  return async (request: IncomingMessage, url: URL, response: ServerResponse): Promise<boolean> => {
    const path = gatewayPath(request.url ?? '');
    if (path !== '/v3' && !path.startsWith('/v3/')) return false;
    const canonical = path === '/v3' ? '/v3/' : normalize(path);
    if (canonical !== path) {
      redirect(request, canonical + url.search, response);
      return true;
    }
    const { method = '', headers } = request;
    const account = clients.of(request.socket);
    const call = { method, path, headers, body: request, peer: account.address, account };
    await gateway.serve(call, new HttpReply(response));
    return true;
  };
}

/** Redirects like Go's HTTP library, which sends a page only in answer to GET. */
function redirect({ method }: IncomingMessage, target: string, response: ServerResponse): void {
  const location = encodeURI(target);
  const isGet = method === 'GET';
  const html = location.replaceAll('&', '&amp;').replaceAll('"', '&#34;');
  reply(response, 307, isGet ? `<a href="${html}">Temporary Redirect</a>.\n\n` : '', {
    Location: location,
    ...(isGet || method === 'HEAD' ? { 'Content-Type': 'text/html; charset=utf-8' } : {}),
  });
}
