import { RpcError } from '../protocol/proto/errors.js';
import type { MemberListResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { CallOptions } from './caller.js';
import { Client, type InternalClientOptions } from './client.js';
import type { CredentialOptions } from './credentials.js';
import { isAmong } from './endpoint.js';
import { headerOf } from './same-cluster.js';
import { isUnanswered } from './unanswered.js';

/** How the cluster is reached at the endpoints for which its login was given. */
export interface KnownCluster {
  readonly options: InternalClientOptions & { readonly endpoints: readonly string[] };
  /** Is called only if the cluster tells its members to nobody else, because it may prompt. */
  readonly login: () => Promise<CredentialOptions>;
  readonly callOptions: () => CallOptions;
}

/**
 * Finds out whether an address may get the login of a cluster. Any server can claim a cluster's id,
 * so what the address says is no evidence for it: the cluster itself must list it as a member's.
 * What it says does count against it, since a listed address such as `localhost:2379` may lead to
 * another cluster from here.
 */
export class OwnAddresses {
  readonly #cluster: KnownCluster;
  /** The latest list. It is kept, so that the other members stay usable if the known ones fail. */
  #list: MemberListResponse | undefined;
  #listing: Promise<void> | undefined;
  /** The listed addresses that have answered with the cluster's id. */
  readonly #confirmed = new Set<string>();

  constructor(cluster: KnownCluster) {
    this.#cluster = cluster;
  }

  /** Is false too if the cluster cannot be asked. */
  async include(endpoints: readonly string[]): Promise<boolean> {
    const others = endpoints.filter((each) => !isAmong(each, this.#cluster.options.endpoints));
    const areListed = (): boolean => {
      const urls = this.#list?.members.flatMap(({ clientURLs }) => clientURLs) ?? [];
      return others.every((each) => isAmong(each, urls));
    };
    if (!areListed()) {
      this.#listing ??= this.#listAgain().finally(() => {
        this.#listing = undefined;
      });
      await this.#listing;
      if (!areListed()) return false;
    }
    return !(await Promise.all(others.map((each) => this.#isOfOtherCluster(each)))).includes(true);
  }

  async #listAgain(): Promise<void> {
    const { options, login } = this.#cluster;
    const listWith = (credentials: CredentialOptions) =>
      this.#ask(options.endpoints, credentials, (client, call) =>
        client.cluster.memberList(false, call),
      );
    let answer = await listWith({});
    if (answer instanceof RpcError && !isUnanswered(answer)) answer = await listWith(await login());
    if (answer instanceof RpcError) return;
    this.#list = answer;
    this.#confirmed.clear();
  }

  /** A member that is down, or a learner, gives no answer, and remains a member. */
  async #isOfOtherCluster(endpoint: string): Promise<boolean> {
    if (this.#confirmed.has(endpoint)) return false;
    const header = await this.#ask([endpoint], {}, headerOf);
    if (header instanceof RpcError) return false;
    if (header.clusterId !== this.#list?.header?.clusterId) return true;
    this.#confirmed.add(endpoint);
    return false;
  }

  /** Returns the answer, or the error with which the call has failed. */
  async #ask<Answer>(
    endpoints: readonly string[],
    { user = '', password = '', token = '' }: CredentialOptions,
    question: (client: Client, options: CallOptions) => Promise<Answer>,
  ): Promise<Answer | RpcError> {
    const { options, callOptions } = this.#cluster;
    const { logger: _logger, ...rest } = options;
    const wait = rest.dialTimeoutMillis ? { connectWaitMillis: rest.dialTimeoutMillis } : {};
    const client = new Client({ ...rest, ...wait, user, password, token, endpoints });
    try {
      return await question(client, { ...callOptions(), expected: 'any' });
    } catch (error) {
      if (error instanceof RpcError) return error;
      throw error;
    } finally {
      client.close();
    }
  }
}
