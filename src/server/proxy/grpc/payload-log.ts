import { asBuffer } from '../../../base/bytes.js';
import { errorMessage } from '../../../base/errors.js';
import type { Logger } from '../../../base/logger.js';
import {
  type CallContext,
  joinResponse,
  type RpcMethod,
  type ServerStream,
} from '../../../protocol/grpc/transport.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { jsonSteps } from '../../../protocol/proto/json/to-json.js';
import { type RpcDefinition, SERVICES } from '../../../protocol/proto/services.js';
import { ROUTES, type Route } from '../../gateway/routes.js';

/** The content of a message is not logged if the message is larger than this. */
const MAX_LOGGED_BYTES = 64 * 1024;

const { auth, maintenance } = SERVICES;

/** Methods whose messages contain a password, a token or the database. */
const SECRET: ReadonlySet<string> = new Set(
  [auth.authenticate, auth.userAdd, auth.userChangePassword, maintenance.snapshot].map(
    ({ path }) => path,
  ),
);

const DEFINITIONS: ReadonlyMap<string, RpcDefinition<unknown, unknown>> = new Map(
  Object.values(SERVICES)
    .flatMap((service) => Object.values(service) as RpcDefinition<unknown, unknown>[])
    .map((definition) => [definition.path, definition]),
);

/** Wraps methods so that all their requests and responses are logged. */
export function loggedMethods(methods: readonly RpcMethod[], logger: Logger): RpcMethod[] {
  return methods.map((method): RpcMethod => {
    const log = new PayloadLog(method.path, logger);
    if (method.kind !== 'unary') {
      const { path, kind, handle } = method;
      return { path, kind, handle: (stream) => handle(loggedStream(stream, log)) };
    }
    return {
      path: method.path,
      kind: 'unary',
      async handle(request, context) {
        log.request(request, context);
        try {
          const response = joinResponse(await method.handle(request, context));
          log.response(response, context);
          return response;
        } catch (error) {
          log.failure(error, context);
          throw error;
        }
      },
    };
  });
}

function loggedStream(stream: ServerStream, log: PayloadLog): ServerStream {
  const { context } = stream;
  return {
    context,
    onMessage: (listener) =>
      stream.onMessage((message) => {
        log.request(message, context);
        listener(message);
      }),
    onHalfClose: (listener) => stream.onHalfClose(listener),
    onClose: (listener) => stream.onClose(listener),
    onDrain: (listener) => stream.onDrain(listener),
    send(message, rest) {
      log.response(rest === undefined ? message : Buffer.concat([message, rest]), context);
      return stream.send(message, rest);
    },
    end(error) {
      if (error !== undefined) log.failure(error, context);
      stream.end(error);
    },
  };
}

/** Logs the messages of one method, with etcd's texts and field names. */
class PayloadLog {
  readonly #logger: Logger;
  readonly #path: string;
  /** The method's route in the JSON gateway, which provides the request and response types. */
  readonly #route: Route | undefined;

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#route = [...ROUTES.values()].find(({ method }) => method === path);
    this.#logger = logger;
  }

  request(message: Uint8Array, context: CallContext): void {
    this.#log('received payload logged as grpc.request.content field', context, {
      'grpc.request.content': this.#content(message, 'request'),
    });
  }

  response(message: Uint8Array, context: CallContext): void {
    this.#log('returned response payload logged as grpc.response.content field', context, {
      'grpc.response.content': this.#content(message, 'response'),
    });
  }

  failure(error: unknown, context: CallContext): void {
    this.#log('returned response payload logged as grpc.response.content field', context, {
      'grpc.response.error': errorMessage(error),
    });
  }

  #log(text: string, { peer }: CallContext, fields: Readonly<Record<string, unknown>>): void {
    const [, service, method] = this.#path.split('/');
    const call = { 'grpc.service': service, 'grpc.method': method, 'peer.address': peer };
    this.#logger.info(text, { ...fields, ...call });
  }

  #content(message: Uint8Array, role: 'request' | 'response'): string {
    if (SECRET.has(this.#path)) return '(secret)';
    if (message.length > MAX_LOGGED_BYTES) return `(${message.length} bytes)`;
    const table = this.#route?.[role];
    if (table === undefined) return '';
    try {
      // Decode the message first to validate it, because the conversion to JSON expects a valid
      // message.
      DEFINITIONS.get(this.#path)?.[role].decode(message);
      return [...jsonSteps([asBuffer(message)], table)].join('');
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      // Only log a malformed request here. The method's handler rejects it afterwards.
      return `(malformed: ${error.message})`;
    }
  }
}
