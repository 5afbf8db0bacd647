import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { BinaryWriter } from '../../../protocol/proto/wire/writer.js';
import { parseIp } from '../../../protocol/tls/x509/ip-address.js';
import { decodeValue } from '../../decoding/decode-value.js';

/** The paths of the API server's bitmaps of allocated node ports and cluster IPs. */
export const PORT_BITMAP = 'ranges/servicenodeports';
export const BITMAPS = [PORT_BITMAP, 'ranges/serviceips', 'ranges/secondaryserviceips'];

/** The size of the largest range that an API server keeps in a bitmap. */
const MAX_BITS = 2n ** 20n;

/**
 * A RangeAllocation, the object in which an API server records the node ports or cluster IPs that
 * are in use. Bit N of a big-endian number is set if the Nth item of the range is taken: in
 * `30000-32767`, port 30002 has bit 2. A restore sets the bits of the Services that it brings back
 * (`allocations.ts`).
 */
export class AllocationBitmap {
  /** `30000-32767` or `10.96.0.0/12`. */
  readonly #range: string;
  readonly #isJson: boolean;
  #bits: bigint;

  private constructor(range: string, bits: bigint, isJson: boolean) {
    this.#range = range;
    this.#bits = bits;
    this.#isJson = isJson;
  }

  /** Returns undefined for a value that cannot be changed, such as an encrypted one. */
  static read({ key, value }: KeyValue): AllocationBitmap | undefined {
    const decoded = decodeValue(key, value);
    if (decoded?.kind !== 'RangeAllocation' || decoded.damage !== undefined) return undefined;
    const { range = '', data } = decoded.object;
    if (typeof range !== 'string') return undefined;
    const hex = Buffer.from(typeof data === 'string' ? data : '', 'base64').toString('hex');
    return new AllocationBitmap(range, BigInt(`0x0${hex}`), decoded.storage === 'json');
  }

  /** Returns the bit of a port or an address, or undefined if the range does not contain it. */
  bitOf(item: number | string): bigint | undefined {
    const bit =
      typeof item === 'number' ? portBit(this.#range, item) : addressBit(this.#range, item);
    return bit !== undefined && bit >= 0n && bit < MAX_BITS ? bit : undefined;
  }

  has(bit: bigint): boolean {
    return ((this.#bits >> bit) & 1n) === 1n;
  }

  add(bit: bigint): void {
    this.#bits |= 1n << bit;
  }

  /** Returns the value to store, in the format that it was read in: JSON or protobuf. */
  encode(): Buffer {
    const hex = this.#bits.toString(16);
    const data = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex');
    const [apiVersion, kind, range] = ['v1', 'RangeAllocation', this.#range];
    if (this.#isJson) {
      const object = { kind, apiVersion, metadata: {}, range, data: data.toString('base64') };
      return Buffer.from(JSON.stringify(object));
    }
    const envelope = message(message(apiVersion, kind), message('', range, data));
    return Buffer.concat([Buffer.from('k8s\0'), envelope]);
  }
}

/** Encodes a protobuf message whose fields are length-delimited, and numbered from 1. */
function message(...fields: readonly (string | Buffer)[]): Buffer {
  const writer = new BinaryWriter();
  for (const [index, field] of fields.entries()) {
    writer.uint32(((index + 1) << 3) | 2).bytes(Buffer.from(field));
  }
  return writer.finish();
}

function portBit(range: string, port: number): bigint | undefined {
  const [, first, last] = /^(\d+)-(\d+)$/.exec(range) ?? [];
  return port <= Number(last) ? BigInt(port - Number(first)) : undefined;
}

function addressBit(range: string, address: string): bigint | undefined {
  const [, network = '', length] = /^(.*)\/(\d+)$/.exec(range) ?? [];
  const isV6 = network.includes(':');
  const [base, ip] = [parseIp(network), parseIp(address)];
  if (base === undefined || ip === undefined || address.includes(':') !== isV6) return undefined;
  const offset = BigInt(`0x${ip.toString('hex')}`) - BigInt(`0x${base.toString('hex')}`);
  const size = 1n << BigInt((isV6 ? 128 : 32) - Number(length));
  // The address of the network itself has no bit.
  return offset < size ? offset - 1n : undefined;
}
