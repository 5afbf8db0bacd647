import { Socket } from 'node:net';
import { EMPTY_BYTES, writeBytes } from '../../../base/bytes.js';
import { inMicrotask } from '../../../base/microtask.js';
import { SOCKET_FULL_BYTES } from './limits.js';

/**
 * Frames are composed in slabs, buffers that are passed to the socket without copying. Connections
 * borrow large slabs for one write. If none is free, or if the client is slow, a connection uses a
 * small one of its own, and larger ones if it fills that in a single turn of the event loop.
 */
const MIN_SLAB_BYTES = 8 * 1024;
const MAX_SLAB_BYTES = 64 * 1024;
/** Payloads of at least this size are passed to the socket by reference instead of being copied. */
const REFERENCE_BYTES = 8 * 1024;
/** Maximum number of {@link spareSlabs}. */
const MAX_SPARE_SLABS = 32;

/**
 * Large slabs whose bytes the kernel has accepted. Any connection may reuse them, which is faster
 * than writing to new memory and leaves no garbage.
 */
const spareSlabs: Buffer[] = [];
/** Number of large slabs that were created since any connection last wrote. */
let addedSlabs = 0;

function giveBack(slab: Buffer): void {
  if (spareSlabs.length < MAX_SPARE_SLABS) spareSlabs.push(slab);
}

/** Returns undefined if many connections are writing at once. */
function borrowSlab(): Buffer | undefined {
  const spare = spareSlabs.pop();
  if (spare !== undefined || addedSlabs >= MAX_SPARE_SLABS) return spare;
  addedSlabs++;
  return Buffer.allocUnsafeSlow(MAX_SLAB_BYTES);
}

/**
 * Output buffer of a connection. It collects everything written in one turn of the event loop and
 * passes it to the socket at once, when `onTurnEnd` calls {@link flush}.
 */
export class Outgoing {
  readonly #socket: Socket;
  readonly #onTurnEnd: () => void;
  #slab: Buffer = EMPTY_BYTES;
  #slabBytes = MIN_SLAB_BYTES;
  /** Whether a slab was created since the last flush. */
  #hasNewSlab = false;
  #from = 0;
  #end = 0;
  #pieces: Buffer[] = [];
  #pieceBytes = 0;
  #isScheduled = false;

  constructor(socket: Socket, onTurnEnd: () => void) {
    this.#socket = socket;
    this.#onTurnEnd = onTurnEnd;
  }

  /** Bytes that the kernel has not accepted yet. */
  get waitingBytes(): number {
    return this.#socket.writableLength + this.#pieceBytes + this.#end - this.#from;
  }

  /**
   * Whether further data should be queued in its stream. The socket emits `drain` when there is
   * room again.
   */
  get isFull(): boolean {
    return this.waitingBytes >= SOCKET_FULL_BYTES;
  }

  /** The buffer in which {@link reserve} reserves bytes. */
  get slab(): Buffer {
    return this.#slab;
  }

  /** Suppresses `onTurnEnd` until the next {@link flush}, which the caller must call. */
  hold(): void {
    this.#isScheduled = true;
  }

  /**
   * Reserves `bytes` bytes in {@link slab} and returns their position. This call may replace the
   * slab.
   */
  reserve(bytes: number): number {
    if (this.#slab.length - this.#end < bytes) this.#renewSlab(bytes);
    const at = this.#end;
    this.#end = at + bytes;
    if (!this.#isScheduled) {
      this.#isScheduled = true;
      inMicrotask(this.#onTurnEnd);
    }
    return at;
  }

  /** Appends bytes `start` to `end` of a buffer that must not change afterwards. */
  append(bytes: Buffer, start: number, end: number): void {
    if (end - start < REFERENCE_BYTES) {
      const at = this.reserve(end - start);
      if (end - start === bytes.length) writeBytes(this.#slab, at, bytes);
      else bytes.copy(this.#slab, at, start, end);
      return;
    }
    this.reserve(0);
    this.#cut();
    this.#add(bytes.subarray(start, end));
  }

  flush(): void {
    this.#isScheduled = false;
    this.#cut();
    const pieces = this.#pieces;
    if (pieces.length === 0) return;
    this.#pieces = [];
    this.#pieceBytes = 0;
    this.#hasNewSlab = false;
    addedSlabs = 0;
    const slab = this.#slab;
    if (slab.length > MIN_SLAB_BYTES) this.#dropSlab();
    if (!this.#socket.writable) return;
    const socket = this.#socket;
    const isReusable = slab.length === MAX_SLAB_BYTES && socket instanceof Socket;
    // Only a plain socket knows right after a write that the kernel has copied everything. TLS
    // finishes later, and other streams may keep the buffers.
    const isPlain = socket.constructor === Socket;
    this.#write(pieces, isReusable && !isPlain ? () => giveBack(slab) : undefined);
    if (isReusable && isPlain && socket.writableLength === 0) giveBack(slab);
  }

  #write(pieces: readonly Buffer[], onSent: (() => void) | undefined): void {
    const socket = this.#socket;
    const last = pieces.length - 1;
    if (last > 0) socket.cork();
    for (let at = 0; at < last; at++) socket.write(pieces[at] as Buffer);
    socket.write(pieces[last] as Buffer, onSent);
    if (last > 0) socket.uncork();
  }

  #renewSlab(bytes: number): void {
    this.#cut();
    if (this.#hasNewSlab) this.#slabBytes = Math.min(2 * this.#slabBytes, MAX_SLAB_BYTES);
    this.#hasNewSlab = true;
    // Take a spare slab only if no data is queued. Otherwise a client that reads slowly would hold
    // a large slab for each small write.
    // Streams other than sockets never give a slab back.
    const isIdle = this.#socket instanceof Socket && this.#socket.writableLength === 0;
    const spare = bytes <= MAX_SLAB_BYTES && isIdle ? borrowSlab() : undefined;
    this.#slab = spare ?? Buffer.allocUnsafeSlow(Math.max(this.#slabBytes, bytes));
    this.#from = 0;
    this.#end = 0;
  }

  #dropSlab(): void {
    if (4 * this.#end < this.#slabBytes)
      this.#slabBytes = Math.max(this.#slabBytes / 2, MIN_SLAB_BYTES);
    this.#slab = EMPTY_BYTES;
    this.#from = 0;
    this.#end = 0;
  }

  /** Adds the bytes written to the slab since the last call to the list of pieces to send. */
  #cut(): void {
    if (this.#end === this.#from) return;
    this.#add(this.#slab.subarray(this.#from, this.#end));
    this.#from = this.#end;
  }

  #add(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#pieceBytes += piece.length;
  }
}
