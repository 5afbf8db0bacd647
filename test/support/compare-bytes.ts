import { expect } from 'vitest';

declare global {
  var comparesBytes: true | undefined;
}

/**
 * Makes `toEqual` and similar assertions recognize equal buffers quickly. By default Vitest
 * compares buffers byte by byte, which takes seconds for a megabyte.
 */
function compareBytes(a: unknown, b: unknown): true | undefined {
  const areEqual = Buffer.isBuffer(a) && Buffer.isBuffer(b) && a.equals(b);
  // Vitest compares all other values.
  return areEqual || undefined;
}

// This file is loaded again for each test file of a process.
if (globalThis.comparesBytes === undefined) {
  globalThis.comparesBytes = true;
  expect.addEqualityTesters([compareBytes]);
}
