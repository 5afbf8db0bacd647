import { aborted } from '../../../base/aborted.js';
import { errorMessage, isError } from '../../../base/errors.js';
import { prefixEnd } from '../../../base/key-range.js';
import type { Logger } from '../../../base/logger.js';
import { CallContext } from '../../../client/call-context.js';
import type { Client } from '../../../client/client.js';
import { Session } from '../../../client/concurrency/session.js';
import { Event_EventType } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { Namespace } from '../cluster/namespace.js';

/** Pause before another attempt to register, or to read the registered proxies. */
const RETRY_MILLIS = 1000;
/** Maximum number of registered proxies that the proxy remembers; further ones are ignored. */
const MAX_PROXIES = 10_000;

export interface RegistrationOptions {
  /** `--resolver-prefix`. */
  readonly prefix: string;
  /** `--resolver-ttl`, seconds. */
  readonly ttlSeconds: number;
  /** `--advertise-client-url`. */
  readonly address: string;
  readonly hostName: string;
  readonly namespace: Namespace;
  readonly client: Client;
  readonly logger: Logger;
  /** Ends the registration when aborted. */
  readonly signal: AbortSignal;
}

/** The data that a proxy has registered about itself. */
export interface RegisteredProxy {
  readonly name: string;
  readonly address: string;
}

/**
 * Registers the proxy under the resolver prefix and watches the registrations of the other proxies.
 * Registrations use the format that etcd's client library uses for name resolution.
 */
export class Registration {
  readonly #options: RegistrationOptions;
  readonly #directory: Buffer;
  /** Maps the key of each registration to its proxy. */
  readonly #proxies = new Map<string, RegisteredProxy>();

  constructor(options: RegistrationOptions) {
    this.#options = options;
    this.#directory = options.namespace.add(Buffer.from(`${options.prefix}/`));
  }

  get proxies(): readonly RegisteredProxy[] {
    return [...this.#proxies.values()];
  }

  start(): void {
    const { logger } = this.#options;
    void this.#repeat(async () => {
      const session = await this.#register();
      await aborted(session.lost);
      if (this.#options.signal.aborted) return;
      logger.warn('session expired; possible network partition or server restart');
      logger.warn('creating a new session to rejoin');
    }, 'failed to create a session');
    void this.#repeat(() => this.#follow(), 'failed to establish endpoint watch');
  }

  /** Runs a task again each time it has ended, until the proxy stops. */
  async #repeat(task: () => Promise<void>, failure: string): Promise<void> {
    const { client, logger, signal } = this.#options;
    const context = new CallContext(client.caller.clock, { signal });
    while (!signal.aborted) {
      try {
        await task();
      } catch (error) {
        if (!signal.aborted) logger.warn(failure, { error: errorMessage(error) });
      }
      // Rejects when the proxy stops.
      await context.sleep(RETRY_MILLIS).catch(() => {});
    }
    context.dispose();
  }

  async #register(): Promise<Session> {
    const { client, address, hostName, ttlSeconds, logger, signal } = this.#options;
    const session = await Session.open(client, ttlSeconds);
    const Metadata = JSON.stringify({ name: hostName });
    const value = Buffer.from(JSON.stringify({ Op: 0, Addr: address, Metadata }));
    const key = Buffer.concat([this.#directory, Buffer.from(address)]);
    try {
      await client.kv.put({ key, value, lease: session.lease }, { signal });
    } catch (error) {
      await session.orphan();
      throw error;
    }
    logger.info('registered session with lease', { addr: address, 'lease-ttl': ttlSeconds });
    return session;
  }

  /** Reads the registrations and tracks changes to them until the watch ends. */
  async #follow(): Promise<void> {
    const { client, signal } = this.#options;
    const range = { key: this.#directory, rangeEnd: prefixEnd(this.#directory) };
    const { header, kvs } = await client.kv.range(range, { signal });
    this.#proxies.clear();
    for (const { key, value } of kvs) this.#put(key, value);
    const watcher = client.watch.watch({ ...range, startRevision: (header?.revision ?? 0) + 1 });
    const stop = (): void => watcher.cancel();
    signal.addEventListener('abort', stop, { once: true });
    try {
      for await (const { events, error } of watcher) {
        if (error !== undefined) throw error;
        for (const { type, kv } of events) {
          if (kv === undefined) continue;
          if (type === Event_EventType.DELETE) this.#proxies.delete(kv.key.toString('latin1'));
          else this.#put(kv.key, kv.value);
        }
      }
    } finally {
      signal.removeEventListener('abort', stop);
    }
  }

  #put(key: Buffer, value: Buffer): void {
    const name = key.toString('latin1');
    if (this.#proxies.size >= MAX_PROXIES && !this.#proxies.has(name)) return;
    try {
      this.#proxies.set(name, parseRegistration(value.toString()));
    } catch (error) {
      if (!isError(error)) throw error;
      const fields = { key: name, error: error.message };
      this.#options.logger.warn('unmarshal endpoint update failed', fields);
    }
  }
}

/** @throws SyntaxError, TypeError */
function parseRegistration(text: string): RegisteredProxy {
  const { Addr: address, Metadata: metadata } = JSON.parse(text) as Record<string, unknown>;
  const { name } = JSON.parse(String(metadata)) as Record<string, unknown>;
  return { name: String(name ?? ''), address: String(address ?? '') };
}
