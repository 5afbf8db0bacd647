import { createRequire } from 'node:module';
import type { Crc32c } from '../../crc32c.js';

/**
 * Returns a CRC-32C implementation that uses the CPU's CRC instruction. Returns undefined if the
 * optional package that provides it is not installed or cannot be loaded on this platform.
 */
export function loadNativeCrc32c(): Crc32c | undefined {
  try {
    return (createRequire(import.meta.url)('@node-rs/crc32') as { crc32c: Crc32c }).crc32c;
  } catch {
    // The JavaScript fallback gives the same results.
    return undefined;
  }
}
