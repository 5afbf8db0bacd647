import { FROM_KEY_END } from '../../../base/key-range.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Client } from '../../../client/client.js';
import { type ClusterChoiceOptions, chooseCluster } from '../../../client/one-cluster.js';
import { doubtOf } from '../../../protocol/proto/status-errors.js';

interface Endpoints extends ClusterChoiceOptions {
  readonly connect: (endpoint: string) => Promise<Client>;
}

/**
 * Chooses the one member to which the backup follower sends all its calls. A member that is cut off
 * from the others keeps a watch open but silent. Reads fail on such a member, so sending them to
 * the member that has the watch reveals that.
 */
export class MemberChoice {
  readonly #onWarning: (warning: string) => void;
  #lastWarning: string | undefined;
  /** Endpoints that served another cluster than the others when they last answered. */
  #strays: readonly string[] = [];

  constructor(onWarning: (warning: string) => void) {
    this.#onWarning = onWarning;
  }

  /**
   * Returns the member that first proves to be up to date, in the cluster that most endpoints
   * serve. One with a known fault is chosen only if there is no other.
   * @throws RpcError of the first endpoint if none is up to date; ToolError if the cluster is
   *   unclear
   */
  async next(options: Endpoints): Promise<string> {
    const { endpoints, unanswered, strayWarning, silenceWarning } = await chooseCluster(options);
    const answering = endpoints.filter((endpoint) => !unanswered.includes(endpoint));
    // The cluster is chosen by a majority of the endpoints that answer. If the real members are
    // down, an endpoint of another cluster may be the only one that answers, and must not be
    // chosen.
    if (answering.length > 0 && answering.every((endpoint) => this.#strays.includes(endpoint))) {
      throw new ToolError(
        'failed',
        `only ${answering.join(', ')} answers, which has served another cluster`,
      );
    }
    this.#strays = options.endpoints.filter(
      (each) =>
        !endpoints.includes(each) || (unanswered.includes(each) && this.#strays.includes(each)),
    );
    const warning = [strayWarning, silenceWarning].filter(Boolean).join('; ');
    if (warning !== '' && warning !== this.#lastWarning) this.#onWarning(warning);
    this.#lastWarning = warning;
    const doubtful: string[] = [];
    const prove = async (endpoint: string): Promise<string> => {
      const client = await options.connect(endpoint);
      const limits = { ...options.callOptions(), requireLeader: true, expected: 'any' } as const;
      await client.kv.range({ key: FROM_KEY_END, keysOnly: true }, limits);
      const doubt = doubtOf(await client.maintenance.status(limits));
      if (doubt === undefined) return endpoint;
      doubtful.push(endpoint);
      throw new ToolError('failed', doubt);
    };
    const candidates =
      answering.length > 0 ? answering : endpoints.filter((each) => !this.#strays.includes(each));
    return Promise.any(candidates.map(prove)).catch(({ errors }: AggregateError) => {
      if (doubtful[0] === undefined) throw errors[0];
      return doubtful[0];
    });
  }
}
