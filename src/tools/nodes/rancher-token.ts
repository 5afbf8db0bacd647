import { createDecipheriv, hash, pbkdf2Sync } from 'node:crypto';
import { posix } from 'node:path';
import type { FileTree } from '../../base/platform/files/file-tree.js';
import type { StoredValue } from './at-rest-keys.js';
import { type NodeNeeds, programNamed } from './needs/node-needs.js';

/*
 * k3s and RKE2 keep their certificates and keys in etcd, as *bootstrap data* that is encrypted with
 * the server's token. With another token they neither start nor restore a snapshot. No message quotes
 * a token or its hash.
 */

/** The key ends with the start of the SHA-256 of the password. */
export const BOOTSTRAP_KEY = /^\/bootstrap\/[0-9a-f]{12}$/;
/** A token is a password, or `K10CA_HASH::USER:PASSWORD`. */
const BEFORE_PASSWORD = /^K10(.*?::)?[^:]*:/;
const UNEXPANDED = /^\$(\w+|\{\w+\})$/;
const KEY_ROUNDS = 4096;
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/**
 * Says whether the token of a server fails to open the bootstrap data among some values. The server
 * takes `token-file`, else `token`, else the token that it has stored.
 */
export function tokenFaults(
  tree: FileTree,
  node: NodeNeeds,
  values: readonly StoredValue[],
): string[] {
  const { layout } = node;
  const sealed = values.filter(({ key }) => BOOTSTRAP_KEY.test(key.toString()));
  if (layout.kind !== 'rancher' || sealed.length === 0) return [];
  const fits = (token: string): boolean =>
    // Early releases have used the whole token or none, and later ones still read such data.
    [token.replace(BEFORE_PASSWORD, ''), token, ''].some((password) =>
      sealed.some((each) => opens(password, each)),
    );
  const fault = (place: string): string =>
    `the token in ${place} does not decrypt the bootstrap data of ${layout.product}; it may be from before a rotation`;

  const settings = programNamed(node, layout.product)?.values ?? new Map<string, string>();
  const variable = `${layout.product.toUpperCase()}_TOKEN`;
  const textIn = (path: string) => tree.find(path)?.content.toString().trim();
  const [file, stored] = [settings.get('token-file'), posix.join(layout.server, 'token')];
  const written = file ? textIn(file) : settings.get('token');
  const inForce = file ? written : (written ?? settings.get(variable));
  const places: [place: string, token: string | undefined][] = [
    [file || `the settings of ${layout.product}`, inForce],
    // The reset of a restore is run by hand, without the variables of the unit.
    [stored, written ? undefined : textIn(stored)],
  ];
  // A file that is missing or empty is reported like any other. An unexpanded variable is no token.
  return places.flatMap(([place, token]) =>
    token && !UNEXPANDED.test(token) && !fits(token) ? fault(place) : [],
  );
}

/** The value is a salt, a colon, and in base64 the nonce, text and tag of AES-GCM. */
function opens(password: string, { key, value }: StoredValue): boolean {
  if (!hash('sha256', password).startsWith(posix.basename(key.toString()))) return false;
  const [salt = '', encoded = ''] = value.toString().split(':');
  const data = Buffer.from(encoded, 'base64');
  const secret = pbkdf2Sync(password, salt, KEY_ROUNDS, KEY_BYTES, 'sha1');
  try {
    const cipher = createDecipheriv('aes-256-gcm', secret, data.subarray(0, NONCE_BYTES), {
      authTagLength: TAG_BYTES,
    });
    cipher.setAuthTag(data.subarray(-TAG_BYTES)).update(data.subarray(NONCE_BYTES, -TAG_BYTES));
    cipher.final();
    return true;
  } catch {
    // The cipher reports a wrong key and damaged data with errors of no special class.
    return false;
  }
}
