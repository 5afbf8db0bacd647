import { createHash } from 'node:crypto';
import { Secret } from '../../base/secret.js';
import { Client, type InternalClientOptions } from '../../client/client.js';
import { promptInterruption } from '../terminal/interruption.js';

/**
 * The clients of the command `batch`, which runs many commands in one process. Commands with the
 * same settings use one connection and one login.
 */
export class SharedClients {
  readonly #clients = new Map<string, Client>();
  readonly #logins = new Map<Client, Promise<void>>();

  /** Returns the client with these settings, and creates it if no earlier command has done so. */
  get(options: InternalClientOptions): Client {
    // At the interactive prompt of `batch`, Ctrl-C ends a command by closing its clients. The
    // interrupted command must not get a new client and go on.
    promptInterruption()?.throwIfAborted();
    // Leave the environment and the logger out of the cache key: all commands of a batch have the
    // same environment, and every logger writes to whichever command is currently running.
    const settings = { ...options, environment: undefined, logger: undefined };
    const key = createHash('sha256').update(JSON.stringify(settings, revealed)).digest('hex');
    const known = this.#clients.get(key);
    if (known !== undefined) return known;
    const client = new Client(options);
    this.#clients.set(key, client);
    return client;
  }

  /** Logs in, unless an earlier command has done so. A failed login is retried next time. */
  async logIn(client: Client): Promise<void> {
    const login = this.#logins.get(client) ?? client.authenticate();
    this.#logins.set(client, login);
    try {
      await login;
    } catch (error) {
      this.#logins.delete(client);
      throw error;
    }
  }

  /** Ends all calls. A later command gets new clients. */
  close(): void {
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
    this.#logins.clear();
  }
}

/** As JSON all secrets are alike, and a line with a wrong password would get another line's login. */
function revealed(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const original = this[name];
  return original instanceof Secret ? original.reveal() : value;
}
