/*
 * What a test cluster needs of its members. `own/` implements it with etcdkit's server in this
 * process, and `real/` with processes of a real etcd.
 */

import { ToolError } from '../base/tool-error.js';
import type { Client } from '../client/client.js';
import type { RowBatch } from '../storage/backend/backend.js';
import type { ClientConnections } from './client-connections.js';
import type { Credentials } from './credentials.js';
import type { RootAccess } from './root-access.js';
import type { TestNetwork } from './test-network.js';

/** What a test can do to a running server. */
export interface ServerFaults {
  /** `127.0.0.1:PORT`, for etcd clients. It stays the same when the server starts again. */
  readonly endpoint: string;
  /**
   * `http://127.0.0.1:PORT`, for `/health`, `/metrics` and clients that want a URL. The scheme is
   * `https` for a server that was started with `tls`, `--cert-file` or `--auto-tls`.
   */
  readonly url: string;
  /** The data directory; undefined if the data is in memory. */
  readonly dataDirectory: string | undefined;
  /**
   * Terminates the server as SIGKILL would: connections break, and unwritten data is lost.
   * `restart` starts the server again.
   */
  kill(): Promise<void>;
  /** Stops the server if it is running, and starts it again with its data. */
  restart(): Promise<void>;
  /**
   * Delays each write to the disk by `millis`, until this method is called again.
   * @throws Error for a real etcd, unless `millis` is 0
   */
  slowDisk(millis: number): void;
}

/** A member of a test cluster. */
export interface TestMember extends ServerFaults {
  readonly name: string;
  /** Stops this member; the other members keep running. Does nothing if it is already stopped. */
  stop(): Promise<void>;
  /**
   * Starts the member again with its data. Does nothing if it is already running. Resolves only
   * when a majority of the members is running, so use `Promise.all` to start several members.
   * Rejects if the member is stopped meanwhile.
   */
  start(): Promise<void>;
}

/** The clock of the members. */
export interface ClockControl {
  /**
   * Moves the clock forward, so that timers fire and leases expire. Resolves when the members have
   * handled these events. With several members, an hour takes more than a minute of real time.
   * @param duration a Go duration such as `'30s'`, or a number of milliseconds
   * @throws Error if the duration is invalid or negative, and for a real etcd
   */
  advance(duration: string | number): Promise<void>;
}

/** How far a member has come. */
export interface Progress {
  readonly appliedIndex: number;
  readonly hasLeader: boolean;
}

/** A member that can be stopped, killed and started again on the same data and address. */
export interface Member extends TestMember {
  readonly clients: ClientConnections;
  /** Undefined before the first start. */
  readonly id: bigint | undefined;
  /** Whether the member runs or is starting. */
  readonly isUp: boolean;
  /** Whether it answers clients. */
  readonly isServing: boolean;
  /** Whether it believes that it leads. */
  readonly isLeader: boolean;
  readonly term: number;
  /** Whether authentication is on, or was when the member stopped. */
  readonly requiresLogin: boolean;
  readonly hasSlowDisk: boolean;
  /** Whether this member knows that the one with `id` has been removed from the cluster. */
  knowsRemoved(id: bigint): boolean;
  /** Returns undefined if the member is not running. */
  progress(): Promise<Progress | undefined>;
  /** @throws ToolError if the member is not running */
  asRoot(): RootAccess;
  /** Returns a client that no fault of the network reaches. The caller closes it. */
  connect(): Promise<Client>;
  /** Keeps all events from the open watches, until the returned function is called. */
  cutOffWatches(): () => void;
  /** Makes the data directory of a new member from a snapshot or from another's directory. */
  restoreFile(path: string): Promise<void>;
  /** Replaces the data of the stopped member. */
  restoreRows(rows: () => Iterable<RowBatch>): Promise<void>;
  /** Stops the member with its cluster. */
  end(): Promise<void>;
  /** Like `end`, but waits neither for clients nor for another leader. */
  endAtOnce(): Promise<void>;
}

/** The members of one cluster, which are all of one kind. */
export interface MemberSet {
  readonly members: readonly Member[];
  readonly network: TestNetwork;
  /** Whether the data is in a directory that the user has named. */
  readonly keepsData: boolean;
  readonly tls: Credentials['tls'];
  readonly clock: ClockControl & { stopAdvancing(): void };
  /** @throws ToolError if the fault with this name and DURATION cannot act on these members */
  requirePossible(fault: string, millis: number): void;
  /** Is called when members start while none runs. Saves them the timeout of their election. */
  elect(): Promise<void>;
  /** @param atLeader runs work at the leader, and waits until all members have applied it */
  expireTokens(
    atLeader: (work: (root: RootAccess) => Promise<void>) => Promise<void>,
  ): Promise<void>;
}

export function notRunning(): ToolError {
  return new ToolError('failed', 'the server is not running');
}
