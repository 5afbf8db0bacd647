import { etcdError } from '../../../../protocol/proto/errors.js';
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  type ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../../protocol/proto/services.js';
import type { MessageCodec } from '../../../../protocol/proto/wire/message.js';
import { decodeRequest } from '../../../services/methods.js';
import type { Namespace, WireRange } from '../../cluster/namespace.js';
import type { KvCall } from './kv-call.js';

const { kv } = SERVICES;

/** Adds a prefix to all keys in requests and removes it from all keys in responses. */
export function namespacedCalls(next: KvCall, namespace: Namespace): KvCall {
  if (namespace.isEmpty) return next;
  const translator = new Translator(namespace);
  return async (path, request, context) => {
    const translate = async <Request, Response>(
      requests: MessageCodec<Request>,
      responses: MessageCodec<Response>,
      to: (message: Request) => Request,
      from: (message: Response) => Response,
    ): Promise<Buffer> => {
      const message = to(decodeRequest((bytes) => requests.decode(bytes), request));
      const bytes = Buffer.from(requests.encode(message).finish());
      const response = responses.decode(await next(path, bytes, context));
      return Buffer.from(responses.encode(from(response)).finish());
    };
    switch (path) {
      case kv.range.path:
        return translate(
          RangeRequest,
          RangeResponse,
          (message) => translator.withRange(message),
          (message) => translator.rangeResponse(message),
        );
      case kv.put.path:
        return translate(
          PutRequest,
          PutResponse,
          (message) => translator.withKey(message),
          (message) => translator.putResponse(message),
        );
      case kv.deleteRange.path:
        return translate(
          DeleteRangeRequest,
          DeleteRangeResponse,
          (message) => translator.withRange(message),
          (message) => translator.deleteResponse(message),
        );
      case kv.txn.path:
        return translate(
          TxnRequest,
          TxnResponse,
          (message) => translator.txn(message),
          (message) => translator.txnResponse(message),
        );
      default:
        return next(path, request, context);
    }
  };
}

class Translator {
  readonly #namespace: Namespace;

  constructor(namespace: Namespace) {
    this.#namespace = namespace;
  }

  /**
   * @throws EtcdError EmptyKey, because the server cannot detect an empty key once it has a prefix
   */
  withKey<Message extends { key: Buffer }>(message: Message): Message {
    if (message.key.length === 0) throw etcdError('EmptyKey');
    return { ...message, key: this.#namespace.add(message.key) };
  }

  /** @throws EtcdError EmptyKey */
  withRange<Message extends WireRange>(message: Message): Message {
    if (message.key.length === 0) throw etcdError('EmptyKey');
    return { ...message, ...this.#namespace.addToRange(message) };
  }

  txn({ compare, success, failure }: TxnRequest): TxnRequest {
    return {
      compare: compare.map((comparison) => this.withRange(comparison)),
      success: success.map((operation) => this.#operation(operation)),
      failure: failure.map((operation) => this.#operation(operation)),
    };
  }

  rangeResponse(message: RangeResponse): RangeResponse {
    return { ...message, kvs: message.kvs.map((keyValue) => this.#namespace.strip(keyValue)) };
  }

  putResponse(message: PutResponse): PutResponse {
    const { prevKv } = message;
    return prevKv === undefined ? message : { ...message, prevKv: this.#namespace.strip(prevKv) };
  }

  deleteResponse(message: DeleteRangeResponse): DeleteRangeResponse {
    const prevKvs = message.prevKvs.map((keyValue) => this.#namespace.strip(keyValue));
    return { ...message, prevKvs };
  }

  txnResponse(message: TxnResponse): TxnResponse {
    return { ...message, responses: message.responses.map((one) => this.#answer(one)) };
  }

  #operation({ request }: RequestOp): RequestOp {
    switch (request?.$case) {
      case 'requestRange':
        return { request: { ...request, value: this.withRange(request.value) } };
      case 'requestPut':
        return { request: { ...request, value: this.withKey(request.value) } };
      case 'requestDeleteRange':
        return { request: { ...request, value: this.withRange(request.value) } };
      case 'requestTxn':
        return { request: { ...request, value: this.txn(request.value) } };
      default:
        return { request };
    }
  }

  #answer({ response }: ResponseOp): ResponseOp {
    switch (response?.$case) {
      case 'responseRange':
        return { response: { ...response, value: this.rangeResponse(response.value) } };
      case 'responsePut':
        return { response: { ...response, value: this.putResponse(response.value) } };
      case 'responseDeleteRange':
        return { response: { ...response, value: this.deleteResponse(response.value) } };
      case 'responseTxn':
        return { response: { ...response, value: this.txnResponse(response.value) } };
      default:
        return { response };
    }
  }
}
