import { setFlagsFromString } from 'node:v8';

/**
 * Sets flags of V8 11.3, which is that of Node.js 20. Does nothing on later versions, which have
 * other flags and would print an error for these.
 */
export function setNode20Flags(...flags: readonly string[]): void {
  if (process.versions.v8.startsWith('11.3.')) setFlagsFromString(flags.join(' '));
}
