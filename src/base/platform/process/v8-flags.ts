import { setFlagsFromString } from 'node:v8';

/** The versions of V8 whose flags are known, by the release of Node.js that has them. */
const V8_VERSIONS = { 20: '11.3.', 22: '12.4.', 24: '13.6.', 26: '14.6.' } as const;

/**
 * Sets flags of V8 on the given releases of Node.js. Does nothing on other releases, which may lack
 * the flags and would print an error for them.
 */
export function setV8Flags(
  releases: readonly (keyof typeof V8_VERSIONS)[],
  ...flags: readonly string[]
): void {
  if (releases.some((release) => process.versions.v8.startsWith(V8_VERSIONS[release]))) {
    setFlagsFromString(flags.join(' '));
  }
}
