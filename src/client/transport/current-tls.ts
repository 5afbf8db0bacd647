import type { ClientTlsOptions } from './connection-options.js';

export const RENEW: unique symbol = Symbol('renew');

/** Settings whose PEM comes from files. `tls-files.ts` makes them. */
export interface RenewableTls extends ClientTlsOptions {
  /** Tells settings apart where the options of clients are compared as JSON. */
  readonly paths?: readonly (string | undefined)[];
  readonly [RENEW]?: () => CurrentTls;
}

export interface CurrentTls extends ClientTlsOptions {
  /** Why an earlier content of a file is used in place of its present one. */
  readonly staleness?: string;
}

/** Returns the settings for a new connection. They are the same object while no file changes. */
export function currentTls(tls: RenewableTls): CurrentTls {
  return tls[RENEW]?.() ?? tls;
}
