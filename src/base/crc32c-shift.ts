import { crc32c } from './crc32c.js';

const DIGIT_BITS = 4;
const DIGITS = 2 ** DIGIT_BITS;

/**
 * The table at `16 * place + digit` advances a register over `digit * 16 ** place` zero bytes. Each
 * takes 4 KiB, and is built when it is first needed.
 */
const tables = new Array<Int32Array | undefined>((32 / DIGIT_BITS) * DIGITS).fill(undefined);

/**
 * Returns the CRC-32C that `length` bytes have with the seed `wanted`, from the CRC that they have
 * with `seed`. It needs no access to the bytes: a CRC is linear, so the two results differ by the
 * difference of the seeds, advanced over as many zero bytes.
 */
export function reseedCrc32c(crc: number, length: number, seed: number, wanted: number): number {
  return (crc ^ shift(seed ^ wanted, length)) >>> 0;
}

function shift(register: number, length: number): number {
  let value = register;
  for (let rest = length, place = 0; rest !== 0; rest >>>= DIGIT_BITS, place++) {
    const digit = rest & (DIGITS - 1);
    if (digit === 0) continue;
    const table = tables[DIGITS * place + digit] ?? buildTable(place, digit);
    value =
      (table[value & 0xff] as number) ^
      (table[0x100 + ((value >>> 8) & 0xff)] as number) ^
      (table[0x200 + ((value >>> 16) & 0xff)] as number) ^
      (table[0x300 + (value >>> 24)] as number);
  }
  return value;
}

function buildTable(place: number, digit: number): Int32Array {
  const length = digit * DIGITS ** place;
  const half = length >>> 1;
  const table = new Int32Array(4 * 256);
  for (let bit = 0; bit < 32; bit++) {
    const shifted =
      length === 1
        ? ~crc32c(Buffer.alloc(1), ~(1 << bit))
        : shift(shift(1 << bit, half), length - half);
    const start = 256 * (bit >> 3);
    const byte = 1 << (bit & 7);
    for (let lower = 0; lower < byte; lower++) {
      table[start + byte + lower] = (table[start + lower] as number) ^ shifted;
    }
  }
  tables[DIGITS * place + digit] = table;
  return table;
}
