import { asBuffer } from '../../../src/base/bytes.js';
import { silentLogger } from '../../../src/base/logger.js';
import type { CallContext } from '../../../src/client/call-context.js';
import { RpcCaller } from '../../../src/client/caller.js';
import { Credentials } from '../../../src/client/credentials.js';
import { CallError, errorFromStatus } from '../../../src/client/errors.js';
import type {
  CallListener,
  CallStart,
  ClientTransport,
  TransportCall,
} from '../../../src/client/transport/transport.js';
import { joinResponse, type RpcMethod } from '../../../src/protocol/grpc/transport.js';
import { GrpcCode, type RpcError, statusOf } from '../../../src/protocol/proto/errors.js';
import { LocalStream } from '../../../src/server/services/local-stream.js';
import { callContext } from '../connection.js';
import type { Life, SimulatedMember } from '../member.js';
import type { SimulatedNetwork } from '../network.js';
import type { SimulatedProcess } from '../process.js';

const CONNECT_MILLIS = 50;
/** Time after which a client notices that a cut link has broken its call, in ms. */
const NOTICE_MILLIS = 1000;

export interface SimulatedTransportOptions {
  readonly network: SimulatedNetwork;
  /** The process that makes the calls. */
  readonly process: SimulatedProcess;
  /** The caller's place in the network; links from and to it may be cut. */
  readonly id: bigint;
  readonly servers: () => readonly SimulatedMember[];
  /** The name in the caller's certificate. Default: it has none. */
  readonly user?: string | undefined;
}

/** Returns the program's own client, with its retries, on the simulated network. */
export function simulatedCaller(options: SimulatedTransportOptions): RpcCaller {
  return new RpcCaller({
    transport: new SimulatedTransport(options),
    clock: options.process,
    random: options.network.random,
    logger: silentLogger,
    credentials: new Credentials({}),
    dialTimeoutMillis: 1000,
    target: 'simulation',
  });
}

/** Opens calls on the members in turn. Messages of a call keep their order. */
class SimulatedTransport implements ClientTransport {
  readonly maxSendBytes = Infinity;
  closed = false;
  readonly #options: SimulatedTransportOptions;
  readonly #open = new Set<SimulatedCall>();
  #turn = 0;

  constructor(options: SimulatedTransportOptions) {
    this.#options = options;
    options.process.onDeath(() => {
      for (const call of this.#open) call.cancel();
    });
  }

  get endpointCount(): number {
    return this.#options.servers().length;
  }

  async open({ path, context }: CallStart, listener: CallListener): Promise<TransportCall> {
    const { network, id, servers } = this.#options;
    for (;;) {
      if (this.closed) throw new CallError(GrpcCode.Canceled, 'the client is closed');
      const ended = context.ended();
      if (ended !== undefined) throw ended;
      const reachable = servers().filter(
        (server) => server.isServing && !network.isCut(id, server.id),
      );
      const server = reachable[this.#turn++ % reachable.length];
      if (server?.life !== undefined) {
        const onEnd = () => this.#open.delete(call);
        const call = new SimulatedCall(this.#options, server, server.life, listener, onEnd);
        this.#open.add(call);
        call.start(path, context);
        return call;
      }
      await context.sleep(CONNECT_MILLIS);
    }
  }

  async ready(): Promise<void> {}

  diagnoses() {
    return [];
  }

  close(): void {
    this.closed = true;
    for (const call of this.#open) call.fail(new CallError(GrpcCode.Canceled, 'closed'));
  }
}

class SimulatedCall implements TransportCall {
  readonly peer: string;
  readonly #options: SimulatedTransportOptions;
  readonly #server: SimulatedMember;
  readonly #life: Life;
  readonly #listener: CallListener;
  readonly #onEnd: () => void;
  /** The messages on their way. Each arrival delivers the oldest. */
  readonly #inboxes = { server: [] as (() => unknown)[], client: [] as (() => unknown)[] };
  #stream: LocalStream | undefined;
  #isBroken = false;
  #isOver = false;

  constructor(
    options: SimulatedTransportOptions,
    server: SimulatedMember,
    life: Life,
    listener: CallListener,
    onEnd: () => void,
  ) {
    this.peer = server.name;
    this.#options = options;
    this.#server = server;
    this.#life = life;
    this.#listener = listener;
    this.#onEnd = onEnd;
  }

  start(path: string, context: CallContext): void {
    const method = this.#life.methods.get(path);
    if (method === undefined) throw new Error(`no method ${path}`);
    const { user } = this.#options;
    const stream = new LocalStream(
      { ...callContext(path), ...(user === undefined ? {} : { commonName: user }) },
      undefined,
    );
    this.#stream = stream;
    context.onEnd((error) => this.fail(error));
    this.#life.process.onDeath(() => this.#break(0));
    this.#carry('server', () => void this.#serve(method, stream));
  }

  send(message: Uint8Array): void {
    this.#carry('server', () => this.#stream?.request(asBuffer(message)));
  }

  halfClose(): void {
    this.#carry('server', () => this.#stream?.halfClose());
  }

  cancel(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#onEnd();
    // What was sent before still arrives.
    this.#carry('server', () => this.#stream?.close());
  }

  fail(error: RpcError | undefined): void {
    if (this.#isOver) return;
    this.cancel();
    this.#listener.onClose(error);
  }

  pause(): void {}

  resume(): void {}

  async #serve(method: RpcMethod, stream: LocalStream): Promise<void> {
    try {
      if (method.kind !== 'unary') method.handle(stream);
      else {
        stream.onMessage(async (bytes) => {
          try {
            stream.send(joinResponse(await method.handle(bytes, stream.context)));
            stream.end();
          } catch (error) {
            stream.end(error);
          }
        });
      }
      for await (const message of stream) {
        const bytes = Buffer.from(message);
        this.#carry('client', () => this.#isOver || this.#listener.onMessage(bytes));
      }
      this.#carry('client', () => this.fail(undefined));
    } catch (error) {
      const { code, message } = statusOf(error);
      this.#carry('client', () => this.fail(errorFromStatus(code, message)));
    }
  }

  #carry(to: 'server' | 'client', arrive: () => unknown): void {
    const { network, process, id } = this.#options;
    const { scheduler } = network;
    const isCut =
      to === 'server' ? network.isCut(id, this.#server.id) : network.isCut(this.#server.id, id);
    if (isCut) this.#break(NOTICE_MILLIS);
    if (this.#isBroken || (to === 'client' && this.#life.process.isDead)) return;
    const owner = to === 'server' ? this.#life.process : process;
    const inbox = this.#inboxes[to];
    inbox.push(arrive);
    scheduler.schedule(network.delay(), owner, () => inbox.shift()?.());
  }

  #break(afterMillis: number): void {
    if (this.#isBroken) return;
    this.#isBroken = true;
    const { network, process } = this.#options;
    const delay = afterMillis + network.delay();
    network.scheduler.schedule(delay, this.#life.process, () => this.#stream?.close());
    network.scheduler.schedule(delay, process, () =>
      this.fail(new CallError(GrpcCode.Unavailable, 'the connection broke')),
    );
  }
}
