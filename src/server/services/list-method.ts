import { asBuffer } from '../../base/bytes.js';
import type { Steps } from '../../base/steps.js';
import { accountOf } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext, RpcMethod } from '../../protocol/grpc/transport.js';
import type { RpcDefinition } from '../../protocol/proto/rpc-definition.js';
import type { MessageCodec } from '../../protocol/proto/wire/message.js';
import { decodeRequest } from './methods.js';
import { chargedMessage } from './reads/long-reads.js';
import type { ReadTurns } from './reads/read-turns.js';

/** Maximum number of items in one part of a response. */
const PART_ITEMS = 1024;

/**
 * Creates a unary method whose response can have a list of any length. `handle` returns the
 * response in parts (see {@link inParts}). The parts are encoded over several turns of the event
 * loop.
 */
export function listMethod<Request, Response>(
  definition: RpcDefinition<Request, Response, 'unary'>,
  turns: ReadTurns,
  handle: (request: Request, context: CallContext) => Promise<Iterable<Partial<Response>>>,
): RpcMethod {
  const { path, request, response } = definition;
  return {
    path,
    kind: 'unary',
    async handle(bytes, context) {
      const decoded = decodeRequest((input) => request.decode(input), bytes);
      const parts = await handle(decoded, context);
      const account = accountOf(context);
      const pieces = await turns.finish(account, encodeParts(response, parts));
      const [first] = pieces;
      if (pieces.length === 1 && first !== undefined) return first;
      const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
      return chargedMessage(account, pieces, length);
    },
  };
}

/**
 * Returns a message in parts. The first part contains the fields of `first`. Each part has up to
 * {@link PART_ITEMS} items of the list.
 */
export function* inParts<Message, Item>(
  first: Partial<Message>,
  items: Iterable<Item>,
  partOf: (items: Item[]) => Partial<Message>,
): Generator<Partial<Message>> {
  let part = first;
  let some: Item[] = [];
  for (const item of items) {
    some.push(item);
    if (some.length < PART_ITEMS) continue;
    yield { ...part, ...partOf(some) };
    part = {};
    some = [];
  }
  yield { ...part, ...partOf(some) };
}

/** Encodes each part separately. In protobuf, the concatenated parts form the whole message. */
function* encodeParts<Message>(
  codec: MessageCodec<Message>,
  parts: Iterable<Partial<Message>>,
): Steps<Buffer[]> {
  const pieces: Buffer[] = [];
  for (const part of parts) {
    if (pieces.length > 0) yield;
    pieces.push(asBuffer(codec.encode(codec.create(part)).finish()));
  }
  return pieces;
}
