import { createRequire } from 'node:module';
import type { Transform } from 'node:stream';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import type { XXHashAPI } from 'xxhash-wasm';
import { errorMessage } from '../../base/errors.js';
import { ToolError } from '../../base/tool-error.js';

/*
 * Chooses an implementation of zstd, and gives all of them the same interface. Node.js has zstd
 * since release 22.15. Before that, an optional native package compresses and decompresses whole
 * frames on the thread pool, and a WebAssembly decoder reads everything else.
 */

/** The fastest of the usual levels. Level 3 takes a third more time. */
const LEVEL = 1;
/** The numbers by which zstd identifies the parameters for the level and for adding a checksum. */
const LEVEL_PARAMETER = 100;
const CHECKSUM_PARAMETER = 201;
/** The offset in a frame of the byte whose flag says that the frame ends with a checksum. */
const DESCRIPTOR_AT = 4;
const CHECKSUM_FLAG = 4;
const OUTPUT_BYTES = 1024 * 1024;
/** The WebAssembly decoder has failed if it returns this many times without making progress. */
const MAX_IDLE_STEPS = 16;

type FrameFunction = (bytes: Uint8Array) => Promise<Uint8Array>;
type ZlibFunction = (
  bytes: Uint8Array,
  options: object,
  done: (error: Error | null, result: Buffer) => void,
) => void;

interface NodeZstd {
  readonly zstdCompress: ZlibFunction;
  readonly zstdDecompress: ZlibFunction;
  readonly createZstdDecompress: (options: object) => Transform;
}

interface NativeZstd {
  readonly Encoder: new (level: number) => { encode: FrameFunction };
  readonly Decoder: new () => { decode: FrameFunction };
}

const nodeZstd = 'zstdCompress' in zlib ? (zlib as unknown as NodeZstd) : undefined;

/** @throws Error if the package is not installed or does not run on this system */
function loadNative(): NativeZstd {
  return createRequire(import.meta.url)('@toondepauw/node-zstd');
}

/**
 * Returns a function that compresses a block to a frame.
 * @throws ToolError if this installation has no implementation that compresses
 */
export function zstdCompressor(): FrameFunction {
  if (nodeZstd !== undefined) {
    const params = { [LEVEL_PARAMETER]: LEVEL, [CHECKSUM_PARAMETER]: 1 };
    const compress = promisify(nodeZstd.zstdCompress);
    return (block) => compress(block, { params, chunkSize: OUTPUT_BYTES / 4 });
  }
  try {
    const encoder = new (loadNative().Encoder)(LEVEL);
    return async (block) => withChecksum(await encoder.encode(block), block);
  } catch (cause) {
    const message = `this installation cannot compress with zstd: ${errorMessage(cause).split('\n')[0]}`;
    const hint =
      'use Node.js 22.15 or later, install etcdkit with its optional packages, or use gzip';
    throw new ToolError('failed', message, { cause, hint });
  }
}

let hasher: Promise<XXHashAPI> | undefined;

/**
 * Adds a checksum to a frame, because the native package cannot write one. The checksum of zstd is
 * the lower four bytes of the XXH64 hash of the uncompressed content.
 */
async function withChecksum(frame: Uint8Array, content: Uint8Array): Promise<Uint8Array> {
  hasher ??= import('xxhash-wasm').then((library) => library.default());
  const checksum = Buffer.alloc(8);
  checksum.writeBigUInt64LE((await hasher).h64Raw(content));
  const checked = Buffer.concat([frame, checksum.subarray(0, 4)]);
  checked.writeUInt8(checked.readUInt8(DESCRIPTOR_AT) | CHECKSUM_FLAG, DESCRIPTOR_AT);
  return checked;
}

/**
 * Returns a function that decompresses a whole frame on another thread; undefined if this
 * installation has no such implementation.
 */
export function frameDecompressor(): FrameFunction | undefined {
  if (nodeZstd !== undefined) {
    const decompress = promisify(nodeZstd.zstdDecompress);
    return (frame) => decompress(frame, { chunkSize: OUTPUT_BYTES + 1024 });
  }
  try {
    const decoder = new (loadNative().Decoder)();
    return (frame) => decoder.decode(frame);
  } catch {
    // The native package is missing. The caller then uses {@link streamDecompressor}, which gives
    // the same results.
    return undefined;
  }
}

/** Decompresses one frame in parts. Wait for each call before the next. */
export interface StreamDecompressor {
  /** @throws Error if the frame is damaged */
  push(bytes: Uint8Array, isLast: boolean): Promise<Uint8Array[]>;
  close(): void;
}

export function streamDecompressor(): Promise<StreamDecompressor> {
  return nodeZstd === undefined ? wasmStream() : Promise.resolve(nodeStream(nodeZstd));
}

function nodeStream({ createZstdDecompress }: NodeZstd): StreamDecompressor {
  const stream = createZstdDecompress({ chunkSize: OUTPUT_BYTES });
  const output: Uint8Array[] = [];
  stream.on('data', (chunk: Buffer) => output.push(chunk));
  let fail: (error: Error) => void = () => {};
  stream.on('error', (error) => fail(error));
  return {
    push: (bytes, isLast) =>
      new Promise((resolve, reject) => {
        fail = reject;
        const done = (error?: Error | null) => (error ? reject(error) : resolve(output.splice(0)));
        if (stream.errored) reject(stream.errored);
        else if (isLast) stream.once('end', done).end(bytes);
        else stream.write(bytes, done);
      }),
    close: () => stream.destroy(),
  };
}

async function wasmStream(): Promise<StreamDecompressor> {
  const decoder = new (await import('zstddec/stream')).ZSTDDecoder();
  await decoder.init();
  const waiting: Uint8Array[] = [];
  /**
   * How many times the library has returned since it took its last input or gave its last output.
   */
  let idleSteps = 0;
  // The library pulls its input from a synchronous iterator, and takes an empty one for the end of
  // the file. So `push` stops calling it as soon as it has taken the last part that has arrived.
  const decoding = decoder.decodeStreaming(
    (function* () {
      for (let part = waiting.shift(); part !== undefined; part = waiting.shift()) {
        idleSteps = 0;
        yield part;
      }
    })(),
  );
  return {
    async push(bytes, isLast) {
      waiting.push(bytes);
      const output: Uint8Array[] = [];
      while (isLast || waiting.length > 0) {
        const { done, value } = decoding.next();
        if (done) break;
        if (value.length > 0) output.push(value);
        idleSteps = value.length > 0 ? 0 : idleSteps + 1;
        // The library does not report an error of zstd, but stops making progress.
        if (idleSteps > MAX_IDLE_STEPS)
          throw new Error('a block is invalid, or its checksum is wrong');
      }
      return output;
    },
    close() {},
  };
}
