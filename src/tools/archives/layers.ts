import { peek } from '../../base/chunks.js';
import { PACKING_HEAD_BYTES, type Packing, packingOf } from '../../base/packing.js';
import { decompressed } from './compression.js';
import { tooLarge, UnpackRefusal } from './refusal.js';
import { unzstd } from './zstd.js';

/*
 * Removes the formats around a file (its *layers*), for snapshots, data directories and server logs
 * alike. Names prove nothing, so each layer is recognized by its first bytes. For example,
 * `snapshot.db.gz.age` has two layers.
 */

/** The text form of age counts as two: Base64, and the encryption. */
const MAX_LAYERS = 4;

export type Chunks = AsyncGenerator<Uint8Array>;

/** For each format, the function that removes it. `depth` counts the layers around that one. */
export type Decoders = Partial<Record<Packing, (chunks: Chunks, depth: number) => Chunks>>;

const DECOMPRESSORS: Decoders = {
  gzip: (chunks) => decompressed(chunks),
  zstd: (chunks) => unzstd(chunks),
};

interface LayerOptions {
  /** Size limit of the content, and of each form in between. */
  readonly maxBytes?: number;
  /** How much of the content to read ahead. */
  readonly headBytes?: number;
  /** The formats to remove besides gzip and zstd. */
  readonly decoders?: Decoders;
  readonly signal?: AbortSignal | undefined;
}

export interface Content {
  /** The first bytes. */
  readonly start: Buffer;
  /** All bytes, including `start`. */
  readonly chunks: Chunks;
  /** Set if the content is an archive, or has a format without a decoder. */
  readonly packing: Packing | undefined;
  /** How many layers were removed. */
  readonly depth: number;
  /** Closes all layers and the file. */
  close(): Promise<void>;
}

/** @throws UnpackRefusal, and the errors of `file` and of the decoders */
export async function openLayers(file: Chunks, options: LayerOptions = {}): Promise<Content> {
  const decoders: Decoders = { ...DECOMPRESSORS, ...options.decoders };
  const { headBytes = PACKING_HEAD_BYTES } = options;
  const opened: Chunks[] = [file];
  const close = async (): Promise<void> => {
    for (const chunks of opened) await chunks.return(undefined);
  };
  try {
    for (let chunks = file, depth = 0; ; depth++) {
      const { start, all } = await peek(limited(chunks, options), headBytes);
      const packing = packingOf(start.subarray(0, PACKING_HEAD_BYTES));
      const decode = packing && decoders[packing];
      if (decode === undefined) return { start, chunks: all, packing, depth, close };
      if (depth === MAX_LAYERS) {
        throw new UnpackRefusal(`it is packed more than ${MAX_LAYERS} times`, 'unpack it first');
      }
      chunks = decode(all, depth);
      opened.unshift(chunks);
    }
  } catch (error) {
    await close();
    throw error;
  }
}

async function* limited(
  chunks: Chunks,
  { maxBytes = Number.POSITIVE_INFINITY, signal }: LayerOptions,
): Chunks {
  let bytes = 0;
  for await (const chunk of chunks) {
    signal?.throwIfAborted();
    bytes += chunk.length;
    if (bytes > maxBytes) throw tooLarge(maxBytes);
    yield chunk;
  }
}
