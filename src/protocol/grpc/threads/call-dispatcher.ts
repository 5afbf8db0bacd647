import type { GrpcCode } from '../../proto/errors.js';
import { accountOf, type ClientAccount } from '../clients/client-account.js';
import { ConnectionMemory } from '../clients/connection-memory.js';
import { FieldMetadata } from '../http2/request-head.js';
import { type ServedMethod, silentRpcObserver } from '../rpc-observer.js';
import type { CallMetadata } from '../transport.js';
import { DEFAULT_MAX_SEND_BYTES, type RpcTransportOptions } from '../transport-options.js';
import { LargeResponses } from './large-responses.js';
import {
  keepPart,
  NO_TIMEOUT,
  RecordKind,
  type RecordReceiver,
  type RecordWriter,
  readRecords,
} from './records.js';
import {
  RemoteCall,
  type RemoteConnection,
  type RemoteEnvironment,
  type RemoteRequest,
  RemoteUnary,
} from './remote-call.js';
import { RemoteStream } from './remote-stream.js';

/** Pairs each method of a transport with its observer, preserving the order. */
export function servedMethods(
  options: Pick<RpcTransportOptions, 'methods' | 'observer'>,
): ServedMethod[] {
  const observer = options.observer ?? silentRpcObserver;
  return options.methods.map((method) => ({
    method,
    observer: observer.observeMethod(method.path, method.kind),
  }));
}

/** A client whose connection the other thread serves. */
interface RemoteClient {
  readonly account: ClientAccount;
  /** The memory that the connection holds on that thread. */
  readonly memory: ConnectionMemory;
}

/** Runs on the main thread and executes the calls that one connection thread forwards. */
export class CallDispatcher implements RecordReceiver {
  readonly #methods: readonly ServedMethod[];
  readonly #environment: RemoteEnvironment;
  readonly #connections: RemoteConnection[] = [];
  readonly #metadata: CallMetadata[] = [];
  /** The open calls, indexed by call number. */
  readonly #calls: (RemoteCall | undefined)[] = [];
  readonly #clients = new Map<number, RemoteClient>();
  /** The client whose records are being read, and since when, in monotonic milliseconds. */
  #busyWith: ClientAccount | undefined;
  #busySince = 0;

  constructor(
    options: RpcTransportOptions,
    methods: readonly ServedMethod[],
    records: RecordWriter,
  ) {
    this.#methods = methods;
    this.#environment = {
      clock: options.clock,
      checks: options.checks ?? [],
      maxSendBytes: options.maxSendBytes ?? DEFAULT_MAX_SEND_BYTES,
      records,
      large: new LargeResponses(records, options.clock),
      forget: (number) => {
        this.#calls[number] = undefined;
      },
    };
  }

  /** Adds the client of a connection that the other thread knows by the id of `account`. */
  addClient(account: ClientAccount): void {
    this.#clients.set(account.id, { account, memory: new ConnectionMemory(account) });
  }

  removeClient({ id }: ClientAccount): void {
    this.#clients.get(id)?.memory.set(0);
    this.#clients.delete(id);
  }

  /** Handles a buffer of records. */
  read(batch: ArrayBuffer): void {
    readRecords(batch, this);
    this.#workFor(undefined);
  }

  receive(
    kind: number,
    detail: number,
    number: number,
    first: number,
    second: number,
    third: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    switch (kind) {
      case RecordKind.Connection: {
        const { id, ...connection } = JSON.parse(bytes.toString('utf8', start, end));
        const client = this.#clients.get(id);
        if (client !== undefined) client.account.commonName = connection.commonName;
        const account = accountOf(client ?? {});
        this.#connections[number] = { ...connection, account };
        return;
      }
      case RecordKind.Usage: {
        const client = this.#clients.get(number);
        client?.memory.set(first, second);
        client?.account.moved(third);
        return;
      }
      case RecordKind.Headers:
        this.#metadata[number] = new FieldMetadata(JSON.parse(bytes.toString('utf8', start, end)));
        return;
      case RecordKind.Request: {
        const request = this.#request(number, detail, first, second, third);
        const call = new RemoteUnary(request, this.#environment, keepPart(bytes, start, end));
        this.#calls[number] = call;
        this.#workFor(call.account);
        call.run();
        return;
      }
      case RecordKind.Open: {
        const stream = new RemoteStream(
          this.#request(number, detail, first, second, third),
          this.#environment,
        );
        this.#calls[number] = stream;
        this.#workFor(stream.account);
        stream.run();
        return;
      }
      case RecordKind.Refused: {
        const request = this.#request(number, detail, first, second, NO_TIMEOUT);
        new RemoteCall(request, this.#environment).gone(third as GrpcCode);
        return;
      }
      case RecordKind.Ended:
        this.#calls[number]?.gone(first as GrpcCode);
        return;
      case RecordKind.Released:
        this.#environment.large.release(first);
        return;
      default:
        this.#receiveForStream(kind, number, first, bytes, start, end);
    }
  }

  #receiveForStream(
    kind: number,
    number: number,
    first: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    const stream = this.#calls[number];
    // The stream may have ended on this thread while the record was in transit.
    if (!(stream instanceof RemoteStream)) return;
    this.#workFor(stream.account);
    if (kind === RecordKind.Message) stream.receive(keepPart(bytes, start, end));
    else if (kind === RecordKind.HalfClose) stream.halfClose();
    else if (kind === RecordKind.Written) stream.written(first);
    else throw new Error(`unknown record ${kind}`);
  }

  /** Charges the time since the last change of the client. Records of a client come in runs. */
  #workFor(account: ClientAccount | undefined): void {
    if (account === this.#busyWith) return;
    const now = this.#environment.clock.monotonicMillis();
    if (this.#busyWith !== undefined) this.#busyWith.busyMillis += now - this.#busySince;
    this.#busyWith = account;
    this.#busySince = now;
  }

  #request(
    number: number,
    method: number,
    connection: number,
    headers: number,
    timeout: number,
  ): RemoteRequest {
    return {
      number,
      served: this.#methods[method] as ServedMethod,
      connection: this.#connections[connection] as RemoteConnection,
      metadata: this.#metadata[headers] as CallMetadata,
      timeoutMillis: timeout === NO_TIMEOUT ? undefined : timeout,
    };
  }
}
