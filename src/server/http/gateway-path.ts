import { unescaped } from '../../base/url-escapes.js';

/**
 * Returns the path of a request target, decoded unless its escapes are invalid. Replaces etcd 3.3's
 * prefix `/v3beta/` with `/v3/`.
 */
export function gatewayPath(target: string): string {
  const [path = ''] = target.split('?', 1);
  return unescaped(path).replace(/^\/v3beta\//, '/v3/');
}
