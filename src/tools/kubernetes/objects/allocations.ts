import { plainJson } from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../../decoding/decode-value.js';
import { objectAt } from '../../decoding/object-fields.js';
import { keyAt } from '../../sources/source.js';
import { AllocationBitmap, BITMAPS, PORT_BITMAP } from './allocation-bitmap.js';
import type { Registry } from './registry.js';
import { ADDRESSES, SERVICES, type StoredObject, shownObject } from './stored-object.js';

/** A node port or a cluster IP. */
type Item = number | string;

/** A put that takes place only if the key still has this mod_revision; 0 if it must not exist. */
export interface ConditionalPut {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly modRevision: number;
}

/** What must be written in one transaction with some Services. */
export interface Reservation {
  readonly puts: readonly ConditionalPut[];
  /** The Services that must not be written, and why. */
  readonly refused: ReadonlyMap<StoredObject, string>;
}

/**
 * One of the bitmaps in which the API server records the node ports or cluster IPs that are in use
 * (one bit each), with the key that stores it.
 */
interface Pool {
  readonly path: string;
  readonly stored: KeyValue;
  /** Undefined if the value is encrypted or damaged. */
  readonly bitmap: AllocationBitmap | undefined;
}

/**
 * Reserves the node ports and cluster IPs of restored Services, so that the API server does not
 * give them to other Services.
 *
 * An API server first reserves a port or an address, in a bitmap or with an IPAddress object, and
 * then writes the Service. A restore writes the same reservations. Both use conditional writes, so
 * neither can overwrite a reservation that the other has just made.
 *
 * The planner calls {@link admit} for each Service. The writer calls {@link reserve} before each
 * transaction, {@link written} after it, and {@link lossOf} at the end.
 */
export class Allocations {
  readonly #past: Registry;
  readonly #now: Registry;
  /** The Service that has an item, or that is going to get it. */
  readonly #holders = new Map<Item, Omit<StoredObject, 'keyValue'>>();
  /** The IPAddress objects that the Services to restore had in the past, by address. */
  readonly #addresses = new Map<Item, KeyValue>();
  /**
   * The items whose bit is already set in a bitmap, but on behalf of the very Service that is being
   * restored or overwritten. A set bit normally means that another Service has the item; for these
   * it does not.
   */
  readonly #inherited = new Set<Item>();
  /**
   * For each bitmap's path, the bytes that it had when {@link #inherited} was worked out. If
   * another client changes the bitmap, a set bit may have a new owner. The bitmap is then removed
   * from this map, and `#inherited` no longer counts for it.
   */
  readonly #trusted = new Map<string, Buffer>();
  #pools: readonly Pool[] | undefined;
  /**
   * Whether addresses are reserved with IPAddress objects, as they are since Kubernetes 1.33. The
   * bitmaps of addresses may then be out of date.
   */
  #hasAddressObjects = false;

  constructor(past: Registry, now: Registry) {
    this.#past = past;
    this.#now = now;
  }

  /** Notes that a Service is going to be restored, or returns why it cannot be. */
  async admit(service: StoredObject): Promise<string | undefined> {
    if (service.hiddenBy !== undefined) {
      return 'it is encrypted, so its node ports and addresses cannot be reserved';
    }
    this.#pools ??= await this.#load();
    const items = itemsOf(service);
    for (const item of items) {
      const holder = this.#holders.get(item);
      if (holder === undefined) {
        await this.#inherit(item, service, this.#pools);
      } else if (holder.path === service.path) {
        // The Service in the cluster that has the item is the one that gets overwritten.
        this.#inherited.add(item);
      } else {
        return `${itemText(item)} now belongs to ${shownObject(holder)}`;
      }
      const obstacle = await this.#obstacle(item, service, this.#pools);
      if (obstacle !== undefined) return obstacle;
    }
    for (const item of items) this.#holders.set(item, service);
    for (const address of service.addresses) {
      const object = await this.#past.get(`${ADDRESSES}/${address}`, service.revision);
      if (object?.holder === service.path)
        this.#addresses.set(address, this.#past.hold(object).keyValue);
    }
    return undefined;
  }

  /** Reads the present reservations, and returns the puts that add those of admitted Services. */
  async reserve(services: readonly StoredObject[], nowMillis: number): Promise<Reservation> {
    const refused = new Map<StoredObject, string>();
    const items: Item[] = [];
    const pools = services.length === 0 ? [] : await this.#readPools();
    for (const service of services) {
      const own = itemsOf(service);
      const obstacles = await Promise.all(own.map((item) => this.#obstacle(item, service, pools)));
      const obstacle = obstacles.find((text) => text !== undefined);
      if (obstacle === undefined) items.push(...own);
      else refused.set(service, obstacle);
    }
    const puts = [...(await this.#addressPuts(items, nowMillis)), ...bitmapPuts(items, pools)];
    return { puts, refused };
  }

  /** Returns the puts that bring back the missing IPAddress objects of the items. */
  async #addressPuts(items: readonly Item[], nowMillis: number): Promise<ConditionalPut[]> {
    const puts: ConditionalPut[] = [];
    for (const item of items) {
      const address = this.#addresses.get(item);
      if (address === undefined) continue;
      const present = await this.#now.get(`${ADDRESSES}/${item}`);
      const isThere = present !== undefined && present.holder === this.#holders.get(item)?.path;
      if (isThere) continue;
      // The key must not exist, so the put fails if another Service has just taken the address.
      puts.push({ key: address.key, value: createdAt(address, nowMillis), modRevision: 0 });
    }
    return puts;
  }

  /** Notes that a reservation has been written. */
  written(services: readonly StoredObject[], { puts }: Reservation): void {
    for (const item of services.flatMap(itemsOf)) this.#inherited.delete(item);
    for (const path of BITMAPS) {
      const put = puts.find(({ key }) => key.equals(this.#now.keyOf(path)));
      if (put !== undefined && this.#trusted.has(path)) this.#trusted.set(path, put.value);
    }
  }

  /** Returns what is wrong if a restored Service has lost the reservation of an address. */
  async lossOf(service: StoredObject): Promise<string | undefined> {
    for (const address of service.addresses.filter((item) => this.#addresses.has(item))) {
      const present = await this.#now.get(`${ADDRESSES}/${address}`);
      if (present?.holder === service.path) continue;
      return `it was written, but ${itemText(address)} is no longer reserved for it`;
    }
    return undefined;
  }

  async #load(): Promise<Pool[]> {
    const pools = await this.#readPools();
    for (const { path, stored } of pools) this.#trusted.set(path, stored.value);
    for await (const service of this.#now.list(SERVICES)) {
      const { keyValue: _, ...facts } = service;
      for (const item of itemsOf(service)) this.#holders.set(item, facts);
    }
    this.#hasAddressObjects = (await this.#now.list(ADDRESSES).next()).done !== true;
    return pools;
  }

  async #readPools(): Promise<Pool[]> {
    const pools: Pool[] = [];
    for (const path of BITMAPS) {
      const stored = await keyAt(this.#now.source, this.#now.keyOf(path));
      if (stored === undefined) continue;
      if (!this.#trusted.get(path)?.equals(stored.value)) this.#trusted.delete(path);
      pools.push({ path, stored, bitmap: AllocationBitmap.read(stored) });
    }
    return pools;
  }

  /**
   * Adds an item to {@link #inherited} if its bit is a leftover of the deleted Service. That
   * happens if the Service was deleted directly in etcd, so that no API server has cleared the bit.
   * The proof is that the bitmap has not changed since the state from which the Service is
   * restored.
   */
  async #inherit(item: Item, service: StoredObject, pools: readonly Pool[]): Promise<void> {
    for (const { stored, bitmap } of pools) {
      const bit = bitmap?.bitOf(item);
      if (bit === undefined || !bitmap?.has(bit)) continue;
      const past = await keyAt(this.#past.source, stored.key, service.revision);
      if (past?.value.equals(stored.value)) this.#inherited.add(item);
    }
  }

  /** Returns why the cluster's reservations keep a Service from having an item, if they do. */
  async #obstacle(
    item: Item,
    service: StoredObject,
    pools: readonly Pool[],
  ): Promise<string | undefined> {
    const isPort = typeof item === 'number';
    if (!isPort) {
      const address = await this.#now.get(`${ADDRESSES}/${item}`);
      if (address !== undefined && address.holder !== service.path) {
        return `${itemText(item)} has been given away`;
      }
      if (this.#hasAddressObjects) return undefined;
    }
    for (const { path, bitmap } of pools) {
      if ((path === PORT_BITMAP) !== isPort) continue;
      if (bitmap === undefined) {
        return `${itemText(item)} cannot be reserved, because ${path} is encrypted or damaged`;
      }
      const bit = bitmap.bitOf(item);
      if (bit === undefined || !bitmap.has(bit)) continue;
      if (this.#inherited.has(item) && this.#trusted.has(path)) continue;
      return `${itemText(item)} is reserved; if no Service gets it, the API server frees it in about 10 minutes`;
    }
    return undefined;
  }
}

/** Sets the bits of the items, and returns a put for each bitmap that covers one of them. */
function bitmapPuts(items: readonly Item[], pools: readonly Pool[]): ConditionalPut[] {
  const puts: ConditionalPut[] = [];
  for (const { stored, bitmap } of pools) {
    const bits = items.flatMap((item) => bitmap?.bitOf(item) ?? []);
    if (bitmap === undefined || bits.length === 0) continue;
    for (const bit of bits) bitmap.add(bit);
    puts.push({ key: stored.key, value: bitmap.encode(), modRevision: stored.modRevision });
  }
  return puts;
}

/**
 * Returns an IPAddress with a new `creationTimestamp`. With its old time it could be deleted at
 * once: an API server deletes an IPAddress that is older than a minute if it has not yet seen the
 * address's Service. The result is JSON, which API servers read even where they write protobuf.
 */
function createdAt({ key, value }: KeyValue, millis: number): Buffer {
  const decoded = decodeValue(key, value);
  if (decoded === undefined || decoded.encryption !== undefined) return value;
  const creationTimestamp = new Date(millis).toISOString().replace(/\.\d+/, '');
  const metadata = { ...objectAt(decoded.object, 'metadata'), creationTimestamp };
  return Buffer.from(plainJson({ ...decoded.object, metadata }));
}

function itemsOf({ ports, addresses }: StoredObject): Item[] {
  return [...ports, ...addresses];
}

function itemText(item: Item): string {
  return typeof item === 'number' ? `its node port ${item}` : `its address ${shownText(item)}`;
}
