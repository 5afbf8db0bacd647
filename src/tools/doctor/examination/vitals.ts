import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { pause } from '../../../base/platform/time/pause.js';
import type { Client } from '../../../client/client.js';
import { isAmong } from '../../../client/endpoint.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { formatId } from '../../../member/membership/member.js';
import type { StatusResponse } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { ClusterAccess } from '../collect/examined-server.js';
import { safeUrls } from '../collect/find-members.js';
import type { MemberFacts } from '../facts.js';

/** A member that takes longer to tell its status counts as silent. */
const STATUS_MILLIS = 2000;
/** A reading waits this long for the members. A later answer counts for the next reading. */
const WAIT_MILLIS = 500;
/** Readings that are closer together share their requests, as those of several pages do. */
const SHARED_MILLIS = 1000;
const LIST_MILLIS = 10_000;
/** The size of a database counts in steps of a factor, and not at all below some `bytes`. */
const SIZE_STEP = { factor: 1.1, bytes: 4_000_000 };

/** A client for one address, which may never come about, and the way to be rid of it. */
interface Line {
  readonly client: Promise<Client>;
  close(): void;
}

interface VitalsOptions {
  /** The endpoints that the user has named. */
  readonly endpoints: readonly string[];
  readonly access: Pick<ClusterAccess, 'hasLogin' | 'tls'>;
  readonly connect: (endpoint: string) => Line;
  /** Is called when a named endpoint shows that the cluster was restored, or is another one. */
  readonly onReplaced: () => void;
}

interface Watched {
  line: Line | undefined;
  asking: Promise<void> | undefined;
  /** Undefined if the last request failed. */
  status: StatusResponse | undefined;
  lastStatus: StatusResponse | undefined;
  /** Whether the member answers, but does not tell this user its status. */
  refuses?: boolean;
}

/**
 * Tells when an examination of a cluster is worth repeating. A reading costs each member one
 * request for its status, and nothing is asked between readings.
 */
export class Vitals {
  /** Rises when a member comes or goes, when a leader or an alarm does, and when a file changes its size by a tenth. */
  changes = 0;
  /** As they were last listed. They stay known when the named endpoints fail. */
  members: readonly MemberFacts[] = [];
  readonly #options: VitalsOptions;
  readonly #watched = new Map<string, Watched>();
  #signs = '';
  #listedAt = Number.NEGATIVE_INFINITY;
  #reading: { readonly done: Promise<void>; readonly at: number } | undefined;

  constructor(options: VitalsOptions) {
    this.#options = options;
  }

  /** The newest revision at the named endpoints; undefined if none of them has a leader. */
  get revision(): number | undefined {
    const revisions = this.#options.endpoints.flatMap((endpoint) => {
      const { leader, header } = this.#watched.get(endpoint)?.status ?? {};
      return leader && header ? header.revision : [];
    });
    return revisions.length > 0 ? Math.max(...revisions) : undefined;
  }

  /** Whether each named endpoint is silent or has no leader, so that a read would only wait. */
  get isCutOff(): boolean {
    const refuses = (endpoint: string) => this.#watched.get(endpoint)?.refuses;
    return this.revision === undefined && !this.#options.endpoints.some(refuses);
  }

  /** A text that changes with the sizes of the databases. */
  get storage(): string {
    const sizes = [...this.#watched.values()].flatMap(({ lastStatus: status }) =>
      status ? `${status.dbSize}/${status.dbSizeInUse}` : [],
    );
    return [...new Set(sizes)].sort().join();
  }

  /** Asks the members, and updates the fields. It never fails. */
  read(): Promise<void> {
    const at = nodeClock.monotonicMillis();
    if (this.#reading === undefined || at - this.#reading.at > SHARED_MILLIS)
      this.#reading = { done: this.#read(), at };
    return this.#reading.done;
  }

  /** Learns the members while the named endpoints still answer. */
  async start(): Promise<void> {
    await Promise.race(this.#options.endpoints.map((endpoint) => this.#ask(endpoint)));
    await this.#read();
  }

  close(): void {
    for (const endpoint of [...this.#watched.keys()]) this.#forget(endpoint);
  }

  async #read(): Promise<void> {
    const { endpoints, access } = this.#options;
    // The only member of a cluster is the one that answers, whatever it advertises.
    const others = (this.members.length > 1 ? this.members : [])
      .filter(({ clientUrls }) => !endpoints.some((each) => isAmong(each, clientUrls)))
      .flatMap(({ clientUrls }) => safeUrls(clientUrls, endpoints, access));
    const addresses = [...endpoints, ...others];
    for (const each of [...this.#watched.keys()]) if (!addresses.includes(each)) this.#forget(each);
    const waiting = new AbortController();
    await Promise.race([
      Promise.all(addresses.map((address) => this.#ask(address))),
      pause(WAIT_MILLIS, { clock: nodeClock, signal: waiting.signal }),
    ]);
    waiting.abort();
    const signs = JSON.stringify([
      this.members,
      addresses.map((address) => {
        const { status } = this.#watched.get(address) ?? {};
        const { leader, raftTerm, errors, header } = status ?? {};
        return `${header?.clusterId} ${leader} ${raftTerm} ${errors?.toSorted()} ${sizeStep(status)}`;
      }),
    ]);
    if (signs !== this.#signs) this.changes++;
    this.#signs = signs;
  }

  #ask(address: string): Promise<void> {
    const watched = this.#watched.getOrInsert(address, {
      line: undefined,
      asking: undefined,
      status: undefined,
      lastStatus: undefined,
    });
    watched.asking ??= this.#askAt(address, watched).finally(() => {
      watched.asking = undefined;
    });
    return watched.asking;
  }

  async #askAt(address: string, watched: Watched): Promise<void> {
    const { endpoints, connect, onReplaced } = this.#options;
    watched.line ??= connect(address);
    // That there is no answer is the result. The examination that follows finds the reason.
    const client = await watched.line.client.catch(() => undefined);
    if (client === undefined) {
      watched.line.close();
      watched.line = undefined;
      return;
    }
    const options = () =>
      ({ deadlineMillis: client.deadlineIn(STATUS_MILLIS), expected: 'any' }) as const;
    const status = await client.maintenance.status(options()).catch((error: unknown) => {
      watched.refuses = !isUnanswered(error);
      return undefined;
    });
    if (status !== undefined) watched.refuses = false;
    const isNamed = endpoints.includes(address);
    if (isNamed && status && watched.lastStatus && isReplaced(watched.lastStatus, status))
      onReplaced();
    watched.status = status;
    watched.lastStatus = status ?? watched.lastStatus;
    // Only the named endpoints are believed: an advertised address may lead elsewhere from here.
    if (!isNamed || !status || nodeClock.monotonicMillis() < this.#listedAt + LIST_MILLIS) return;
    this.#listedAt = nodeClock.monotonicMillis();
    const list = await client.cluster.memberList(false, options()).catch(() => undefined);
    // A proxy lists itself, without an id.
    if (list === undefined || list.members.some(({ ID }) => ID === 0n)) return;
    this.members = list.members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => {
      return { id: formatId(ID), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
    });
  }

  #forget(address: string): void {
    this.#watched.get(address)?.line?.close();
    this.#watched.delete(address);
  }
}

function sizeStep(status: StatusResponse | undefined): number {
  const ratio = Math.max(1, Number(status?.dbSize ?? 0) / SIZE_STEP.bytes);
  return Math.floor(Math.log(ratio) / Math.log(SIZE_STEP.factor));
}

/** A member's term never falls, unless its log has been started anew. */
function isReplaced(earlier: StatusResponse, later: StatusResponse): boolean {
  if (earlier.header?.clusterId !== later.header?.clusterId) return true;
  return earlier.header?.memberId === later.header?.memberId && later.raftTerm < earlier.raftTerm;
}
