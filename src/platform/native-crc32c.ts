import { createRequire } from 'node:module';
import type { Crc32c } from '../base/crc32c.js';

/**
 * Returns a CRC-32C that uses the processor's instruction. Returns undefined if the optional package
 * for it is not installed or cannot be loaded on this platform.
 */
export function loadNativeCrc32c(): Crc32c | undefined {
  try {
    return (createRequire(import.meta.url)('@node-rs/crc32') as { crc32c: Crc32c }).crc32c;
  } catch {
    // The implementation in JavaScript gives the same results.
    return undefined;
  }
}
