import { Secret } from '../../base/secret.js';
import type { ClientTlsOptions } from './connection-options.js';

export const RENEW: unique symbol = Symbol('renew');

/** Settings as etcdkit keeps them. */
export interface HeldTls extends ClientTlsOptions {
  /** Takes the place of `key`, which is how programs give it. */
  readonly secretKey?: Secret<string | Buffer> | undefined;
}

/** Settings whose PEM comes from files. `tls-files.ts` makes them. */
export interface RenewableTls extends HeldTls {
  /** Tells settings apart where the options of clients are compared as JSON. */
  readonly paths?: readonly (string | undefined)[];
  readonly [RENEW]?: () => CurrentTls;
}

export interface CurrentTls extends HeldTls {
  /** Why an earlier content of a file is used in place of its present one. */
  readonly staleness?: string;
}

/** Returns the settings for a new connection. They are the same object while no file changes. */
export function currentTls(tls: RenewableTls): CurrentTls {
  return tls[RENEW]?.() ?? tls;
}

/** Wraps the private key that a program has given. */
export function withSecretKey(tls: RenewableTls): RenewableTls {
  const { key, ...others } = tls;
  return key ? { ...others, secretKey: new Secret(key) } : tls;
}

/** Returns what Node.js needs to open a connection. */
export function pemOf(tls: RenewableTls): ClientTlsOptions {
  const { secretKey, ...current } = currentTls(tls);
  return { ...current, key: secretKey?.reveal() ?? current.key };
}

/** Returns settings that check a server in the same way, and present no certificate to it. */
export function withoutCertificate(tls: RenewableTls): RenewableTls {
  const anonymous = ({ cert: _cert, key: _key, secretKey: _secretKey, ...others }: HeldTls) =>
    others;
  let source = currentTls(tls);
  let current = anonymous(source);
  const renew = (): CurrentTls => {
    const newest = currentTls(tls);
    if (newest !== source) [source, current] = [newest, anonymous(newest)];
    return current;
  };
  return { ...anonymous(tls), [RENEW]: renew };
}
