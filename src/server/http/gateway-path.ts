/**
 * Returns the path of a request target, decoded unless its escapes are invalid. Replaces etcd 3.3's
 * prefix `/v3beta/` with `/v3/`.
 */
export function gatewayPath(target: string): string {
  const [path = ''] = target.split('?', 1);
  return decoded(path).replace(/^\/v3beta\//, '/v3/');
}

function decoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}
