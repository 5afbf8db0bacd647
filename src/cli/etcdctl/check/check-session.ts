import { quoteGo } from '../../../base/go-format.js';
import { prefixEnd } from '../../../base/key-range.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import type { Session } from '../../connection/session.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import type { Terminal } from '../../terminal/terminal.js';
import type { LoadModel } from './load-model.js';

/** Time limit of a deletion, compaction or defragmentation after a check. */
const CLEAN_UP_MILLIS = 30_000;

/** What the flags of `check perf` and `check datascale` ask for. */
export interface CheckOptions {
  readonly model: LoadModel;
  /** The prefix of the test keys, as it was typed. */
  readonly prefix: string;
  /** Whether the cluster's history is compacted after the test keys are deleted. */
  readonly compacts: boolean;
  /** Whether the members are defragmented at the end. */
  readonly defragments: boolean;
}

/**
 * What the load tests `check perf` and `check datascale` share: their many clients, and the
 * requests before and after the load. Before it, the prefix of the test keys must be unused. After
 * it, the keys are deleted, and the cluster may be compacted and defragmented.
 */
export class CheckSession {
  readonly clients: readonly Client[];
  readonly #first: Client;
  readonly #session: Session;
  readonly #terminal: Terminal;
  readonly #range: { readonly key: Buffer; readonly rangeEnd: Buffer };

  private constructor(
    session: Session,
    terminal: Terminal,
    clients: readonly [Client, ...Client[]],
    prefix: Buffer,
  ) {
    this.clients = clients;
    [this.#first] = clients;
    this.#session = session;
    this.#terminal = terminal;
    this.#range = { key: prefix, rangeEnd: prefixEnd(prefix) };
  }

  /**
   * Creates the clients one after another, because a server is slow to answer many concurrent
   * logins.
   */
  static async open(
    session: Session,
    terminal: Terminal,
    options: { readonly clients: number; readonly prefix: Buffer },
  ): Promise<CheckSession> {
    const clients: [Client, ...Client[]] = [await session.client()];
    while (clients.length < options.clients) clients.push(await session.client());
    return new CheckSession(session, terminal, clients, options.prefix);
  }

  /**
   * Fails if the check would overwrite existing keys.
   * @param advice the command that deletes the keys, in etcdctl's wording
   * @throws CommandFailure, RpcError
   */
  async requireNoKeys(advice: string, deadlineMillis?: number): Promise<void> {
    const { kvs } = await this.#first.kv.range({ ...this.#range, limit: 1 }, { deadlineMillis });
    if (kvs.length === 0) return;
    const prefix = quoteGo(this.#range.key);
    throw new CommandFailure(
      ExitCode.InvalidInput,
      `prefix ${prefix} has keys. Delete with ${advice} first`,
    );
  }

  /**
   * Waits until all clients are connected, so that the load test measures only the requests.
   * @throws CallError when the deadline passes
   */
  async connect(deadlineMillis?: number): Promise<void> {
    await Promise.all(this.clients.map((client) => client.ready({ deadlineMillis })));
  }

  /** Deletes the keys of the check. Returns the revision of the deletion. */
  async deleteKeys(deadlineMillis?: number): Promise<number> {
    const { header } = await this.#first.kv.deleteRange(this.#range, { deadlineMillis });
    return header?.revision ?? 0;
  }

  /** Like {@link deleteKeys}, but prints a failure and returns undefined instead of throwing. */
  async tryToDeleteKeys(): Promise<number | undefined> {
    try {
      return await this.deleteKeys(this.#first.deadlineIn(CLEAN_UP_MILLIS));
    } catch (error) {
      const cause = errorText(error);
      this.#terminal.out(`FAIL: Cleanup failed during key deletion: ERROR(${cause})\n`);
      return undefined;
    }
  }

  async compact(revision: number): Promise<void> {
    this.#terminal.out(`Compacting with revision ${revision}\n`);
    const options = { deadlineMillis: this.#first.deadlineIn(CLEAN_UP_MILLIS) };
    await this.#first.kv.compact({ revision, physical: true }, options);
    this.#terminal.out(`Compacted with revision ${revision}\n`);
  }

  /** Defragments every endpoint. */
  async defragment(): Promise<void> {
    for (const endpoint of this.#session.endpoints) {
      this.#terminal.out(`Defragmenting ${quoteGo(endpoint)}\n`);
      const client = await this.#session.client([endpoint]);
      await client.maintenance.defragment({ deadlineMillis: client.deadlineIn(CLEAN_UP_MILLIS) });
      this.#terminal.out(`Defragmented ${quoteGo(endpoint)}\n`);
    }
  }
}

/** Prints the errors of a load test. Returns whether there were any. */
export function printErrors(terminal: Terminal, errors: ReadonlyMap<string, number>): boolean {
  if (errors.size === 0) return false;
  terminal.out('FAIL: too many errors\n');
  for (const [message, count] of errors) terminal.out(`FAIL: ERROR(${message}) -> ${count}\n`);
  return true;
}
