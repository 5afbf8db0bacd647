import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import { TestAuthority } from '../../test/support/certificates.js';

/**
 * The common names of the certificates that the programs read from files. A proxy's certificate
 * must have none, and the JSON gateway refuses a client that has one.
 */
const COMMON_NAMES = { server: undefined, nameless: undefined, root: 'root' } as const;
export type Holder = keyof typeof COMMON_NAMES;

/** With large certificates, a server's cache of them is full before the second half of a run. */
const NAMES = ['127.0.0.1', ...Array.from({ length: 18 }, (_, at) => `${at}${'.name'.repeat(45)}`)];

export interface Identity {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  /** Making one takes longer than a handshake. */
  readonly context: SecureContext;
}

/** The certificates of a site. An intermediate authority issues them, so each peer sends a chain. */
export class Pki {
  readonly caFile: string;
  /** A chain that the site does not trust. */
  readonly stranger: Identity;
  /** Has no certificate. */
  readonly anonymous: SecureContext;
  readonly #directory: string;
  readonly #issuer: TestAuthority;
  readonly #generations: number;
  readonly #issued = new Map<string, Identity>();
  #renewals = 0;

  /** @param generations after this many, the certificates of a holder repeat */
  constructor(directory: string, generations: number) {
    this.#directory = directory;
    this.#generations = generations;
    const root = new TestAuthority(directory);
    this.caFile = root.caFile;
    this.#issuer = new TestAuthority(directory, 'intermediate', root);
    this.stranger = this.#issue(new TestAuthority(directory, 'stranger'), 'root');
    this.anonymous = createSecureContext({ ca: this.stranger.ca });
    this.renew();
  }

  identity(holder: Holder, generation = 0): Identity {
    const name = `${holder} ${generation % this.#generations}`;
    const identity = this.#issued.get(name) ?? this.#issue(this.#issuer, holder);
    this.#issued.set(name, identity);
    return identity;
  }

  file(holder: Holder, part: 'cert' | 'key'): string {
    return join(this.#directory, `${holder}.${part}`);
  }

  /** Replaces the files under the running programs, one after the other. */
  renew(): void {
    for (const holder of Object.keys(COMMON_NAMES) as Holder[]) {
      const identity = this.identity(holder, this.#renewals);
      for (const part of ['cert', 'key'] as const) {
        const file = this.file(holder, part);
        writeFileSync(`${file}.new`, identity[part]);
        renameSync(`${file}.new`, file);
      }
    }
    this.#renewals++;
  }

  #issue(issuer: TestAuthority, holder: Holder): Identity {
    const commonName = COMMON_NAMES[holder];
    const leaf = issuer.issue('leaf', { names: NAMES, ...(commonName && { commonName }) });
    const pems = {
      ca: readFileSync(this.caFile, 'utf8'),
      cert: leaf.certificate + readFileSync(issuer.caFile, 'utf8'),
      key: leaf.key,
    };
    return { ...pems, context: createSecureContext(pems) };
  }
}
