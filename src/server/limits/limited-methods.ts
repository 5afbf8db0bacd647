import type { Clock } from '../../base/platform/time/clock.js';
import type { RangeBounds } from '../../base/range-bounds.js';
import type { WatcherQuota } from '../../member/watch/watch-stream.js';
import { accountOf } from '../../protocol/grpc/clients/client-account.js';
import {
  type CallContext,
  passResult,
  type ResponseMessage,
  type RpcMethod,
  type ServerStream,
  type UnaryHandler,
} from '../../protocol/grpc/transport.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { Callers } from '../services/callers.js';
import { VITAL_METHODS } from '../services/checks.js';
import { LimitedStream } from './limited-stream.js';
import type { Limiter } from './limiter.js';
import { requestSpans } from './request-keys.js';
import type { Identity } from './rule.js';
import type { Ticket } from './ticket.js';

/** Connects a {@link Limiter} to the calls of clients. */
export class LimitedMethods {
  readonly #limiter: Limiter;
  readonly #callers: Pick<Callers, 'of'>;
  readonly #clock: Pick<Clock, 'setTimer'>;

  constructor(limiter: Limiter, callers: Pick<Callers, 'of'>, clock: Pick<Clock, 'setTimer'>) {
    this.#limiter = limiter;
    this.#callers = callers;
    this.#clock = clock;
  }

  /** Wraps all methods except those that keep a client and its leases alive. */
  wrap(methods: readonly RpcMethod[]): RpcMethod[] {
    return methods.map((method): RpcMethod => {
      if (VITAL_METHODS.has(method.path)) return method;
      if (method.kind === 'unary') {
        const answer = method.handle;
        return { ...method, handle: (request, context) => this.#call(answer, request, context) };
      }
      const { kind, handle: serve } = method;
      return {
        ...method,
        handle: (stream: ServerStream) =>
          serve(kind === 'bidiStream' ? this.#watchStream(stream) : this.#responseStream(stream)),
      };
    });
  }

  /** The watch service has identified the user when it asks for a watcher. */
  watcherQuota(context: CallContext): WatcherQuota {
    return this.#limiter.watcherQuota(() => {
      const identity = this.#identify(context);
      return identity instanceof Promise ? this.#as('', context) : identity;
    });
  }

  #call(answer: UnaryHandler, request: Buffer, context: CallContext): ReturnType<UnaryHandler> {
    const run = (identity: Identity): ReturnType<UnaryHandler> => {
      const ticket = this.#limiter.ticket(identity, context, request);
      if (ticket === undefined) return answer(request, context);
      const start = () => answered(ticket, () => answer(request, context));
      return ticket.enter()?.then(start) ?? start();
    };
    const identity = this.#limiter.needsUser ? this.#identify(context) : this.#as('', context);
    return identity instanceof Promise ? identity.then(run) : run(identity);
  }

  /** A stream with one request. It counts as a request until it ends. */
  #responseStream(stream: ServerStream): ServerStream {
    const { context } = stream;
    let identity = this.#as('', context);
    let spans: readonly RangeBounds[] = [];
    let started: Ticket | undefined;
    let isClosed = false;
    stream.onClose(() => {
      isClosed = true;
      started?.end(0);
    });
    return new LimitedStream(stream, this.#clock, {
      admit: async (request) => {
        identity = await this.#identify(context);
        spans = requestSpans(context.method, request);
        const ticket = this.#limiter.ticket(identity, context, request);
        await ticket?.enter();
        if (isClosed) ticket?.end(0);
        else started = ticket;
      },
      sent: (bytes) => this.#limiter.sent(identity, context.method, spans, bytes),
    });
  }

  /** A watch stream is not a request itself; its watchers are. */
  #watchStream(stream: ServerStream): ServerStream {
    const { context } = stream;
    let identity = this.#as('', context);
    const accept = (known: Identity): void => {
      identity = known;
      this.#limiter.requireConnection(known);
    };
    const found = this.#identify(context);
    if (found instanceof Promise) found.then(accept).catch((error: unknown) => stream.end(error));
    else accept(found);
    return new LimitedStream(stream, this.#clock, {
      admit: () => undefined,
      sent: (bytes) => this.#limiter.sent(identity, context.method, [], bytes),
    });
  }

  /** A call with an invalid token has no user here. Its service decides whether it needs one. */
  #identify(context: CallContext): Identity | Promise<Identity> {
    const anonymous = (error: unknown): Identity => {
      if (!isEtcdError(error, 'InvalidAuthToken')) throw error;
      return this.#as('', context);
    };
    try {
      const caller = this.#callers.of(context);
      return caller instanceof Promise
        ? caller.then(({ username }) => this.#as(username, context), anonymous)
        : this.#as(caller.username, context);
    } catch (error) {
      return anonymous(error);
    }
  }

  #as(user: string, context: CallContext): Identity {
    return this.#limiter.identify(accountOf(context), user);
  }
}

/** Runs a request that has been admitted, and ends its ticket with the response. */
function answered(ticket: Ticket, run: () => ReturnType<UnaryHandler>): Promise<ResponseMessage> {
  return new Promise<ResponseMessage>((resolve, reject) =>
    passResult(run(), { resolve, reject }),
  ).then(
    (response) => {
      ticket.end(response.length);
      return response;
    },
    (error: unknown) => {
      ticket.end(0);
      throw error;
    },
  );
}
