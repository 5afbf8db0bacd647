import type { Random } from '../../base/platform/random/random.js';
import type { Timer } from '../../base/platform/time/clock.js';
import type { CallContext } from '../call-context.js';
import { type ConnectionDiagnosis, SILENCE } from '../diagnosis.js';
import type { Endpoint } from '../endpoint.js';
import { closingError, unreachableError } from '../errors.js';
import { ConnectFailure, connectEndpoint } from './connect-endpoint.js';
import type { Connection, ConnectionOptions, Connector } from './connection-options.js';
import type { CallListener, CallStart, ClientTransport, TransportCall } from './transport.js';

/** First pause between two attempts to connect to an endpoint. */
const RECONNECT_MIN_MILLIS = 50;
/** Maximum pause between two attempts to connect to an endpoint. */
const RECONNECT_MAX_MILLIS = 3_000;
/** How long a connection attempt may stay unanswered before the diagnoses mention it. */
const SILENCE_MILLIS = 900;
const RECONNECT_FACTOR = 1.6;
/** Fraction by which the pause varies in both directions. */
const RECONNECT_JITTER = 0.2;

/** A state change of an endpoint's connection. The states have grpc's names. */
export interface ConnectionChange {
  /** The endpoint as the user wrote it. */
  readonly endpoint: string;
  readonly state: 'CONNECTING' | 'READY' | 'TRANSIENT_FAILURE' | 'IDLE' | 'SHUTDOWN';
  /** Why the attempt failed. */
  readonly failure?: ConnectionDiagnosis;
}

export interface Http2TransportOptions extends ConnectionOptions {
  readonly random: Random;
  readonly connector?: Connector | undefined;
  /** How long a call may wait for a connection. If undefined, the call waits until its deadline. */
  readonly connectWaitMillis?: number | undefined;
  readonly onConnectionChange?: ((change: ConnectionChange) => void) | undefined;
}

/**
 * Implements gRPC over HTTP/2 for a set of endpoints. Keeps one connection per endpoint and
 * distributes calls round-robin among the ready connections. Calls wait if no connection is ready.
 * Lost connections are replaced only while calls are made, so a forgotten client does not keep the
 * process busy.
 */
export class Http2Transport implements ClientTransport {
  connectionsMade = 0;
  readonly #options: Http2TransportOptions;
  #slots: readonly EndpointSlot[];
  /** Endpoints that were removed while calls to them were open. */
  readonly #removed = new Set<EndpointSlot>();
  readonly #waiters = new Set<() => void>();
  #next = 0;
  #hasClosed = false;

  constructor(endpoints: readonly Endpoint[], options: Http2TransportOptions) {
    this.#options = {
      ...options,
      onConnectionChange: (change) => {
        if (change.state === 'READY') this.connectionsMade++;
        options.onConnectionChange?.(change);
      },
    };
    this.#slots = endpoints.map((endpoint) => this.#newSlot(endpoint));
  }

  /** Replaces the endpoints. Open calls to a removed endpoint can still finish. */
  setEndpoints(endpoints: readonly Endpoint[]): void {
    const slots = endpoints.map(
      (endpoint) => this.#slots.find((slot) => slot.serves(endpoint)) ?? this.#newSlot(endpoint),
    );
    const removed = this.#slots.filter((slot) => !slots.includes(slot));
    const added = slots.filter((slot) => !this.#slots.includes(slot));
    this.#slots = slots;
    this.#next = 0;
    for (const slot of removed) {
      this.#removed.add(slot);
      slot.retire(() => this.#removed.delete(slot));
    }
    if (added.length > 0 && this.#waiters.size > 0) this.connect();
  }

  #newSlot(endpoint: Endpoint): EndpointSlot {
    return new EndpointSlot(endpoint, this.#options, {
      isNeeded: () => this.#waiters.size > 0,
      onReady: () => this.#wakeWaiters(),
    });
  }

  get closed(): boolean {
    return this.#hasClosed;
  }

  get maxSendBytes(): number {
    return this.#options.maxSendBytes;
  }

  get endpointCount(): number {
    return this.#slots.length;
  }

  /** Connects to the endpoints that have no connection. Each call does this too. */
  connect(): void {
    if (this.#hasClosed) return;
    for (const slot of this.#slots) slot.wake();
  }

  async open(start: CallStart, listener: CallListener): Promise<TransportCall> {
    for (;;) {
      const connection = await this.#usable(start.context);
      // The connection may have been closed during the `await`.
      if (connection.isUsable) return connection.openCall(start, listener);
    }
  }

  async ready(context: CallContext): Promise<void> {
    await this.#usable(context);
  }

  async #usable(context: CallContext): Promise<Connection> {
    let hasWaited = false;
    let patience: Timer | undefined;
    try {
      for (;;) {
        const ended = context.ended() && context.ended(this.diagnoses());
        if (ended !== undefined) throw ended;
        if (this.#hasClosed) throw closingError();
        this.connect();
        const connection = this.#pick();
        if (connection !== undefined) return connection;
        if (hasWaited) throw unreachableError(this.diagnoses());
        const { clock, connectWaitMillis } = this.#options;
        if (connectWaitMillis !== undefined) {
          patience ??= clock.setTimer(connectWaitMillis, () => {
            hasWaited = true;
            this.#wakeWaiters();
          });
        }
        await this.#waitForConnection(context);
      }
    } finally {
      patience?.cancel();
    }
  }

  diagnoses(): readonly ConnectionDiagnosis[] {
    return this.#slots.flatMap((slot) => slot.failure ?? slot.silence ?? []);
  }

  /** Whether a call can be sent now. */
  get isConnected(): boolean {
    return this.#slots.some(({ connection }) => connection?.isUsable === true);
  }

  close(): void {
    this.#hasClosed = true;
    for (const slot of [...this.#slots, ...this.#removed]) slot.close();
    this.#wakeWaiters();
  }

  /** Returns the next usable connection in round-robin order. */
  #pick(): Connection | undefined {
    for (let tried = 0; tried < this.#slots.length; tried++) {
      const slot = this.#slots[this.#next];
      this.#next = (this.#next + 1) % this.#slots.length;
      if (slot?.connection?.isUsable) return slot.connection;
    }
    return undefined;
  }

  /** Resolves when a connection may be ready, the transport closes or the context ends. */
  #waitForConnection(context: CallContext): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        this.#waiters.delete(done);
        stop();
        resolve();
      };
      const stop = context.onEnd(done);
      this.#waiters.add(done);
    });
  }

  #wakeWaiters(): void {
    for (const wake of [...this.#waiters]) {
      wake();
    }
  }
}

interface SlotOwner {
  /** Whether a call is waiting for a connection. */
  isNeeded(): boolean;
  onReady(): void;
}

/**
 * The connection to one endpoint. After a failed attempt, a lost connection or a GOAWAY, the next
 * attempt begins once a pause has passed and a call needs the connection.
 */
class EndpointSlot {
  connection: Connection | undefined;
  /** Why the last finished attempt failed; undefined if it succeeded or no attempt has finished. */
  failure: ConnectionDiagnosis | undefined;
  readonly #endpoint: Endpoint;
  readonly #options: Http2TransportOptions;
  readonly #owner: SlotOwner;
  readonly #abort = new AbortController();
  /** Connections that take no new calls but still have open calls, for example after a GOAWAY. */
  readonly #retired = new Set<Connection>();
  #pauseMillis = RECONNECT_MIN_MILLIS;
  /** Start of the last connection attempt, on the monotonic clock. */
  #attemptedAt = Number.NaN;
  /** When the next attempt may begin. */
  #nextAttemptAt = Number.NEGATIVE_INFINITY;
  /** Whether the slot has no connection and no connection attempt, either running or scheduled. */
  #isResting = true;
  #timer: Timer | undefined;

  constructor(endpoint: Endpoint, options: Http2TransportOptions, owner: SlotOwner) {
    this.#endpoint = endpoint;
    this.#options = options;
    this.#owner = owner;
  }

  /** A diagnosis for an attempt that has had no answer for a while. */
  get silence(): ConnectionDiagnosis | undefined {
    const waitedMillis = this.#options.clock.monotonicMillis() - this.#attemptedAt;
    if (this.connection !== undefined || !(waitedMillis >= SILENCE_MILLIS)) return undefined;
    return {
      endpoint: this.#endpoint.text,
      layer: 'tcp',
      problem: SILENCE,
      hint: 'a member answers only after its cluster has elected a leader; a firewall may also drop the packets',
    };
  }

  /** Whether this slot belongs to `endpoint`. */
  serves(endpoint: Endpoint): boolean {
    return endpoint.text === this.#endpoint.text && endpoint.secure === this.#endpoint.secure;
  }

  /** Accepts no more calls, and calls `done` once the open calls have finished. */
  retire(done: () => void): void {
    this.#abort.abort();
    this.#timer?.cancel();
    if (this.connection !== undefined) this.#retired.add(this.connection);
    if (this.#retired.size === 0) done();
    for (const connection of [...this.#retired]) {
      connection.onClosed(() => {
        this.#retired.delete(connection);
        if (this.#retired.size === 0) done();
      });
      connection.finish();
    }
  }

  /**
   * Connects if there is no connection. First waits for the rest of the pause after the last
   * attempt.
   */
  wake(): void {
    if (!this.#isResting) return;
    this.#isResting = false;
    const pause = this.#nextAttemptAt - this.#options.clock.monotonicMillis();
    if (pause > 0) this.#timer = this.#options.clock.setTimer(pause, () => this.#connect());
    else this.#connect();
  }

  #connect(): void {
    this.#attemptedAt = this.#options.clock.monotonicMillis();
    this.#tell('CONNECTING');
    const connect = this.#options.connector?.connect ?? connectEndpoint;
    connect(this.#endpoint, this.#options, this.#abort.signal).then(
      (connection) => this.#connected(connection),
      (error: unknown) => this.#failed(error),
    );
  }

  close(): void {
    if (this.connection !== undefined) this.#tell('SHUTDOWN');
    this.#abort.abort();
    this.#timer?.cancel();
    this.connection?.destroy();
    for (const connection of this.#retired) {
      connection.destroy();
    }
    this.#retired.clear();
  }

  #connected(connection: Connection): void {
    if (this.#abort.signal.aborted) {
      connection.destroy();
      return;
    }
    this.connection = connection;
    this.failure = undefined;
    this.#tell('READY');
    this.#pauseMillis = RECONNECT_MIN_MILLIS;
    connection.onUnusable(() => this.#lost(connection));
    this.#owner.onReady();
  }

  #lost(connection: Connection): void {
    this.connection = undefined;
    this.#attemptedAt = Number.NaN;
    if (this.#abort.signal.aborted) return;
    this.#tell('IDLE');
    this.#retired.add(connection);
    connection.onClosed(() => this.#retired.delete(connection));
    this.#rest();
  }

  #failed(error: unknown): void {
    if (this.#abort.signal.aborted) return;
    this.failure =
      error instanceof ConnectFailure
        ? error.diagnosis
        : { endpoint: this.#endpoint.text, layer: 'tcp', problem: String(error) };
    this.#tell('TRANSIENT_FAILURE', this.failure);
    this.#rest();
  }

  #tell(state: ConnectionChange['state'], failure?: ConnectionDiagnosis): void {
    const change = { endpoint: this.#endpoint.text, state };
    this.#options.onConnectionChange?.({
      ...change,
      ...(failure === undefined ? {} : { failure }),
    });
  }

  #rest(): void {
    const { clock, random } = this.#options;
    const jitter = 1 + RECONNECT_JITTER * (2 * random.float() - 1);
    this.#nextAttemptAt = clock.monotonicMillis() + this.#pauseMillis * jitter;
    this.#pauseMillis = Math.min(this.#pauseMillis * RECONNECT_FACTOR, RECONNECT_MAX_MILLIS);
    this.#isResting = true;
    if (this.#owner.isNeeded()) this.wake();
  }
}
