import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import type { Readable } from 'node:stream';
import { asBuffer } from '../../base/bytes.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import { LargeMessage } from '../../protocol/grpc/transport.js';
import { GrpcCode, RpcError, type RpcStatus, statusOf } from '../../protocol/proto/errors.js';
import { jsonSteps } from '../../protocol/proto/json/to-json.js';
import type { LocalStream } from '../services/local-stream.js';
import type { LocalClient, LocalTransport } from '../services/local-transport.js';
import { clientMetadata, clientTimeout } from './client-metadata.js';
import type { GatewayReply } from './reply.js';
import { RequestMessages } from './request-messages.js';
import { ROUTES, type Route } from './routes.js';

const JSON_HEADERS: OutgoingHttpHeaders = { 'Content-Type': 'application/json' };

const HTTP_STATUS: Readonly<Record<GrpcCode, number>> = {
  [GrpcCode.OK]: 200,
  [GrpcCode.Canceled]: 499,
  [GrpcCode.Unknown]: 500,
  [GrpcCode.InvalidArgument]: 400,
  [GrpcCode.DeadlineExceeded]: 504,
  [GrpcCode.NotFound]: 404,
  [GrpcCode.AlreadyExists]: 409,
  [GrpcCode.PermissionDenied]: 403,
  [GrpcCode.ResourceExhausted]: 429,
  [GrpcCode.FailedPrecondition]: 400,
  [GrpcCode.Aborted]: 409,
  [GrpcCode.OutOfRange]: 400,
  [GrpcCode.Unimplemented]: 501,
  [GrpcCode.Internal]: 500,
  [GrpcCode.Unavailable]: 503,
  [GrpcCode.DataLoss]: 500,
  [GrpcCode.Unauthenticated]: 401,
};

/** How long the conversion of a response may block the event loop, ms. */
const TURN_MILLIS = 5;

/** Stream messages up to this many characters are written in one piece. */
const PIECE_CHARACTERS = 64 * 1024;

/**
 * etcd's gateway forwards the headers of the gRPC response, and `Content-Type` is the only such
 * header.
 */
const RESPONSE_HEADERS = { ...JSON_HEADERS, 'Grpc-Metadata-Content-Type': 'application/grpc' };

export interface JsonGatewayOptions {
  readonly transport: LocalTransport;
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  /** Maximum size of an encoded request message, bytes. */
  readonly maxReceiveBytes: number;
}

export interface GatewayRequest {
  readonly method: string;
  /** The decoded path. */
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Readable;
  /** Remote address as `host:port`, or `@` for a unix socket. */
  readonly peer: string;
  readonly account: ClientAccount;
}

/** Serves the RPCs as JSON: the body of a request is a message, and so is the response. */
export class JsonGateway {
  readonly #options: JsonGatewayOptions;

  constructor(options: JsonGatewayOptions) {
    this.#options = options;
  }

  async serve(request: GatewayRequest, reply: GatewayReply): Promise<void> {
    try {
      const route = ROUTES.get(request.path);
      if (route === undefined) throw new RpcError(GrpcCode.NotFound, 'Not Found');
      if (request.method !== 'POST') {
        throw new RpcError(GrpcCode.Unimplemented, 'Method Not Allowed');
      }
      const timeoutMillis = clientTimeout(request.headers);
      const metadata = clientMetadata(request.headers, request.peer);
      const { peer, account, body } = request;
      const client = { metadata, peer, account, timeoutMillis, signal: reply.gone };
      const { maxReceiveBytes } = this.#options;
      const messages = new RequestMessages(body, route.request, maxReceiveBytes, account);
      if (route.kind === 'unary') await this.#serveCall(route, messages, client, reply);
      else await this.#serveStream(route, messages, client, reply);
    } catch (error) {
      if (!reply.gone.aborted) sendError(reply, error);
    }
  }

  async #serveCall(
    { method, response: table }: Route,
    messages: RequestMessages,
    client: LocalClient,
    reply: GatewayReply,
  ): Promise<void> {
    const request = await messages.only();
    const response = await this.#options.transport.call(method, request, client);
    const isLarge = response instanceof LargeMessage;
    try {
      const pieces = isLarge ? response.pieces : [asBuffer(response)];
      const steps = this.#charged(jsonSteps(pieces, table), client.account);
      const first = steps.next().value ?? '';
      const second = steps.next();
      if (second.done === true) {
        reply.send(200, RESPONSE_HEADERS, first);
        return;
      }
      reply.begin(200, RESPONSE_HEADERS);
      await reply.write(first + second.value);
      await this.#write(steps, reply);
      reply.end();
    } finally {
      if (isLarge) response.release();
    }
  }

  async #serveStream(
    { method, kind, response: table }: Route,
    messages: RequestMessages,
    client: LocalClient,
    reply: GatewayReply,
  ): Promise<void> {
    const { transport } = this.#options;
    const request = kind === 'serverStream' ? await messages.only() : undefined;
    const stream = transport.open(method, client);
    if (request === undefined) void passOn(messages, stream);
    else stream.request(request);
    let isBegun = false;
    const begin = (status: number, headers: OutgoingHttpHeaders): void => {
      if (!isBegun) reply.begin(status, headers);
      isBegun = true;
    };
    try {
      for await (const message of stream) {
        begin(200, RESPONSE_HEADERS);
        const steps = this.#charged(jsonSteps([asBuffer(message)], table), client.account);
        await this.#write(resultSteps(steps), reply);
      }
      // As in etcd, a response without a message has no `Content-Type`.
      begin(200, {});
    } catch (error) {
      if (reply.gone.aborted) return;
      const status = statusOf(error);
      begin(httpStatus(status.code), JSON_HEADERS);
      await reply.write(`{"error":${errorJson(status)}}\n`);
    }
    reply.end();
  }

  /** Adds the time that the steps take to the client's account. */
  *#charged(steps: Iterable<string>, account: ClientAccount): Generator<string, undefined> {
    const { clock } = this.#options;
    let started = clock.monotonicMillis();
    for (const text of steps) {
      account.busyMillis += clock.monotonicMillis() - started;
      yield text;
      started = clock.monotonicMillis();
    }
  }

  /**
   * Writes text as fast as the client reads it, and yields to the event loop at regular intervals.
   */
  async #write(steps: Iterable<string>, reply: GatewayReply): Promise<void> {
    const { clock } = this.#options;
    let end = clock.monotonicMillis() + TURN_MILLIS;
    for (const text of steps) {
      await reply.write(text);
      if (reply.gone.aborted) return;
      if (clock.monotonicMillis() < end) continue;
      await new Promise<void>((resolve) => clock.defer(resolve));
      end = clock.monotonicMillis() + TURN_MILLIS;
    }
  }
}

/** Passes the messages of a request to the service, followed by a half-close or an error. */
async function passOn(messages: RequestMessages, stream: LocalStream): Promise<void> {
  try {
    for await (const message of messages.all()) stream.request(message);
    stream.halfClose();
  } catch (error) {
    stream.end(error);
  }
}

/** Wraps a stream message in `{"result":...}`. A small message is yielded in one piece. */
function* resultSteps(steps: Iterable<string>): Generator<string> {
  let text = '{"result":';
  for (const next of steps) {
    if (text.length + next.length > PIECE_CHARACTERS) {
      yield text;
      text = '';
    }
    text += next;
  }
  yield `${text}}\n`;
}

/** Returns the HTTP status for a gRPC code. */
function httpStatus(code: GrpcCode): number {
  return HTTP_STATUS[code];
}

/** Answers a request with the status of an error. */
function sendError(reply: GatewayReply, error: unknown): void {
  const status = statusOf(error);
  const { code, message } = status;
  const headers =
    code === GrpcCode.Unauthenticated
      ? { ...JSON_HEADERS, 'WWW-Authenticate': message }
      : JSON_HEADERS;
  reply.send(httpStatus(code), headers, errorJson(status));
}

function errorJson({ code, message }: RpcStatus): string {
  return JSON.stringify({ code, message });
}
