import { errorMessage } from '../../base/errors.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client, ClientOptions } from '../../client/client.js';
import { diagnosisText } from '../../client/diagnosis.js';
import { diagnosesOf } from '../../client/errors.js';
import { type EtcdErrorName, isEtcdError } from '../../protocol/proto/errors.js';
import type { FollowStatus } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { JoinError } from './join-error.js';

/** How long an endpoint may take to accept a connection, in ms. */
const CONNECT_MILLIS = 2000;
/** Errors with which a cluster refuses the user. */
const REFUSALS: readonly EtcdErrorName[] = [
  'AuthFailed',
  'PermissionDenied',
  'UserEmpty',
  'UserNotFound',
];

export interface EndpointClientsOptions {
  /** Creates a client with the TLS settings and the user of `--join`. */
  readonly open: (options: Partial<ClientOptions>) => Promise<Client>;
  readonly requestTimeoutMillis: number;
  readonly signal: AbortSignal;
}

/** A member that answers at a client endpoint. */
export interface Contact {
  readonly endpoint: string;
  readonly client: Client;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly leaderId: bigint;
  readonly isLearner: boolean;
  /** Undefined if the member runs without `--follow`. */
  readonly follow: FollowStatus | undefined;
}

export interface Survey {
  /** The leader comes first, and learners come last. */
  readonly contacts: readonly Contact[];
  /** The errors of the other endpoints. */
  readonly failures: readonly unknown[];
}

/** One client for each endpoint, so that a series of calls goes to the same member. */
export class EndpointClients {
  readonly #options: EndpointClientsOptions;
  readonly #clients = new Map<string, Client>();

  constructor(options: EndpointClientsOptions) {
    this.#options = options;
  }

  /** Returns the time limit and the signal for a call. */
  bounds({ client }: Pick<Contact, 'client'>): CallOptions {
    const { requestTimeoutMillis, signal } = this.#options;
    return { deadlineMillis: client.deadlineIn(requestTimeoutMillis), signal };
  }

  /**
   * Asks all endpoints for their status.
   * @throws JoinError if a TLS file cannot be used
   */
  async survey(endpoints: readonly string[]): Promise<Survey> {
    const asked: Promise<Contact>[] = [];
    const clients = new Map<string, Client>();
    for (const endpoint of new Set(endpoints)) clients.set(endpoint, await this.#client(endpoint));
    for (const [endpoint, client] of clients) asked.push(this.#ask(endpoint, client));
    const answers = await Promise.allSettled(asked);
    const rank = ({ memberId, leaderId, isLearner }: Contact): number =>
      memberId === leaderId ? 0 : isLearner ? 3 : leaderId === 0n ? 2 : 1;
    return {
      contacts: answers
        .flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
        .sort((a, b) => rank(a) - rank(b)),
      failures: answers.flatMap((answer) => (answer.status === 'rejected' ? [answer.reason] : [])),
    };
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }

  async #ask(endpoint: string, client: Client): Promise<Contact> {
    const status = await client.maintenance.status(this.bounds({ client }));
    const { header, leader, isLearner, follow } = status;
    const { clusterId = 0n, memberId = 0n } = header ?? {};
    return { endpoint, client, clusterId, memberId, leaderId: leader, isLearner, follow };
  }

  async #client(endpoint: string): Promise<Client> {
    const known = this.#clients.get(endpoint);
    if (known !== undefined) return known;
    const client = await this.#options
      .open({ endpoints: [endpoint], connectWaitMillis: CONNECT_MILLIS })
      .catch((error: unknown) => {
        throw new JoinError(errorMessage(error), { cause: error });
      });
    this.#clients.set(endpoint, client);
    return client;
  }
}

/** Whether the cluster has refused the user. */
export function refusesUser(error: unknown): boolean {
  return REFUSALS.some((name) => isEtcdError(error, name));
}

/** Explains the failure of a call. */
export function failureOf(error: unknown): string {
  if (refusesUser(error)) {
    return `${errorMessage(error)}; --join-user or --join-cert must name a user with the role root`;
  }
  if (isEtcdError(error, 'Unhealthy')) {
    return `${error.message}: members must have been connected for 5 s before a change`;
  }
  return diagnosesOf(error).map(diagnosisText).join('; ') || errorMessage(error);
}

/** Returns the error for a survey without a contact. It is a refusal of the user, if there is one. */
export function noContact({ failures }: Survey): unknown {
  const reasons = failures.map(failureOf).join('; ');
  return failures.find(refusesUser) ?? new Error(`no endpoint of --join answers: ${reasons}`);
}
