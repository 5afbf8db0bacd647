import { formatGoMillis } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import {
  type IdentifiedCall,
  LargeMessage,
  type ResponseMessage,
  type RpcMethod,
  type UnaryRecorder,
} from '../../protocol/grpc/transport.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { fieldOf } from '../../protocol/proto/message-table.js';
import { SERVICES } from '../../protocol/proto/services.js';
import {
  deleteText,
  putText,
  rangeText,
  txnText,
} from '../../protocol/proto/text/logged-request.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';

export interface RequestStatsOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'wallMillis'>;
  readonly logger: Logger;
  /** Requests that take longer than this many ms are logged as warnings. */
  readonly warningMillis: number;
  /** Whether to log all requests as debug messages. Slow requests then cause no warnings. */
  readonly logsAll: boolean;
}

/**
 * Adds a recorder to each unary method. The recorder logs slow requests with etcd's field names.
 * The log lines contain keys, but no values.
 */
export function withRequestStats(
  methods: readonly RpcMethod[],
  options: RequestStatsOptions,
): RpcMethod[] {
  return methods.map((method) => {
    if (method.kind !== 'unary') return method;
    const stats = new RequestStats(method.path, options);
    const { recorder } = method;
    return { ...method, recorder: recorder === undefined ? stats : both(recorder, stats) };
  });
}

/** Both recorders use monotonic times, so `second` can use the start time of `first`. */
function both(first: UnaryRecorder, second: UnaryRecorder): UnaryRecorder {
  return {
    started: () => first.started(),
    answered(call, request, started, response) {
      first.answered(call, request, started, response);
      second.answered(call, request, started, response);
    },
    refused(call, request, started, error) {
      first.refused(call, request, started, error);
      second.refused(call, request, started, error);
    },
  };
}

class RequestStats implements UnaryRecorder {
  readonly #path: string;
  readonly #options: RequestStatsOptions;
  readonly #clock: RequestStatsOptions['clock'];
  /** Requests that take longer than this many ms are logged. */
  readonly #loggedMillis: number;

  constructor(path: string, options: RequestStatsOptions) {
    this.#path = path;
    this.#options = options;
    this.#clock = options.clock;
    this.#loggedMillis = options.logsAll ? Number.NEGATIVE_INFINITY : options.warningMillis;
  }

  started(): number {
    return this.#clock.monotonicMillis();
  }

  answered(
    call: IdentifiedCall,
    request: Buffer,
    started: number,
    response: ResponseMessage | undefined,
  ): void {
    const millis = this.#clock.monotonicMillis() - started;
    if (millis > this.#loggedMillis) this.#log(call, request, millis, response);
  }

  refused(call: IdentifiedCall, request: Buffer, started: number): void {
    this.answered(call, request, started, undefined);
  }

  #log(
    call: IdentifiedCall,
    request: Buffer,
    millis: number,
    response: ResponseMessage | undefined,
  ): void {
    const { clock, logger, logsAll } = this.#options;
    const describe = DESCRIPTIONS.get(this.#path);
    const found = describe?.(request, response) ?? UNKNOWN;
    logger[logsAll ? 'debug' : 'warn']('request stats', {
      'start time': new Date(clock.wallMillis() - millis),
      'time spent': formatGoMillis(millis),
      remote: call.peer,
      'response type': this.#path,
      'request count': found.requests,
      'request size': found.requestBytes,
      'response count': found.responses,
      'response size': describe === undefined ? -1 : (response?.length ?? 0),
      'request content': found.content,
    });
  }
}

/** The fields of the log line that depend on the method. */
interface Description {
  readonly requests: number;
  readonly requestBytes: number;
  readonly responses: number;
  readonly content: string;
}

type Describe = (request: Buffer, response: ResponseMessage | undefined) => Description;

/** The description for all methods except ranges, puts, deletions and transactions. */
const UNKNOWN: Description = { requests: -1, requestBytes: -1, responses: -1, content: '' };

const { range, put, deleteRange, txn } = SERVICES.kv;

const COUNT = fieldOf('etcdserverpb.RangeResponse', 'count').tag;
const DELETED = fieldOf('etcdserverpb.DeleteRangeResponse', 'deleted').tag;
const SUCCEEDED = fieldOf('etcdserverpb.TxnResponse', 'succeeded').tag;
const SUCCESS = fieldOf('etcdserverpb.TxnRequest', 'success').number;
const FAILURE = fieldOf('etcdserverpb.TxnRequest', 'failure').number;

const DESCRIPTIONS: ReadonlyMap<string, Describe> = new Map<string, Describe>([
  [
    range.path,
    (request, response) => ({
      requests: 0,
      requestBytes: request.length,
      responses: numberField(response, COUNT, 'last'),
      content: rangeText(request),
    }),
  ],
  [
    put.path,
    (request) => ({
      requests: 1,
      requestBytes: request.length,
      responses: 0,
      content: putText(request),
    }),
  ],
  [
    deleteRange.path,
    (request, response) => ({
      requests: 0,
      requestBytes: request.length,
      responses: numberField(response, DELETED, 'first'),
      content: deleteText(request),
    }),
  ],
  [txn.path, describeTxn],
]);

/** Counts only the operations of the branch that was executed. */
function describeTxn(request: Buffer, response: ResponseMessage | undefined): Description {
  if (response === undefined) return { requests: 0, requestBytes: 0, responses: 0, content: '' };
  const branch = numberField(response, SUCCEEDED, 'first') === 0 ? FAILURE : SUCCESS;
  let requests = 0;
  let requestBytes = 0;
  const reader = new BinaryReader(request);
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const start = reader.pos;
    reader.skip(tag);
    if (tag >>> 3 !== branch) continue;
    requests++;
    reader.pos = start;
    const length = reader.lengthPrefix();
    requestBytes += length;
    reader.pos += length;
  }
  return { requests, requestBytes, responses: 0, content: txnText(request) };
}

/**
 * Returns a numeric field of a response, or 0 if the field is missing.
 * @param part the piece of a large response that contains the field
 */
function numberField(
  response: ResponseMessage | undefined,
  fieldTag: number,
  part: 'first' | 'last',
): number {
  const bytes =
    response instanceof LargeMessage ? response.pieces.at(part === 'first' ? 0 : -1) : response;
  if (bytes === undefined) return 0;
  const reader = new BinaryReader(bytes);
  try {
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      if (tag === fieldTag) return reader.int64Saturated();
      reader.skip(tag);
    }
  } catch (error) {
    // The first piece can end within a row, which causes a DecodeError. The field would come before
    // the rows, so the error means that the field is absent.
    if (!(error instanceof DecodeError)) throw error;
  }
  return 0;
}
