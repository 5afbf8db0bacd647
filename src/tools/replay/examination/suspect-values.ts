import { parseJson } from '../../../base/plain-value.js';
import { keyOf, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import { decodeValue } from '../../decoding/decode-value.js';
import { isWellFormedObject } from './object-structure.js';

/*
 * etcd's database has no checksums, so a damaged value reads like any other. These checks find
 * values that look damaged. Such a value makes its key doubtful, and loses against any other copy
 * of its row.
 */

/** A disk loses whole sectors. */
const ZEROED_SECTOR = Buffer.alloc(512);
const OPENING_BRACE = 0x7b;
const REGISTRY = '/registry/';

/**
 * Says why the value in a row looks damaged, as a phrase that follows its key. This is no proof:
 * a client may have written just these bytes.
 */
export function suspicionOf(row: Buffer): string | undefined {
  const value = valueBytesOf(row);
  if (hasZeroedSector(value)) return 'has a block of zeros';
  return isBrokenObject(keyOf(row), value)
    ? 'is a Kubernetes object that does not decode'
    : undefined;
}

/**
 * Whether a value has a sector of zeros among other bytes. A value of nothing but zeros was written
 * like that, because damage would not begin and end exactly at its edges.
 */
export function hasZeroedSector(value: Buffer): boolean {
  return value.includes(ZEROED_SECTOR) && value.some((byte) => byte !== 0);
}

function isBrokenObject(key: Buffer, value: Buffer): boolean {
  if (isWellFormedObject(value)) return false;
  if (value[0] === OPENING_BRACE) {
    if (parseJson(value.toString('latin1')) !== undefined) return false;
    if (key.toString('latin1', 0, REGISTRY.length) === REGISTRY) return true;
  }
  return decodeValue(key, value, { showSecrets: true })?.damage !== undefined;
}
