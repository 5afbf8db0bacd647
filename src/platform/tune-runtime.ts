/**
 * Size of the memory areas from which Node.js takes small buffers, in bytes. Every request needs
 * several, and with Node's default of 8 KiB a new area would be created for every few requests.
 */
const BUFFER_POOL_BYTES = 64 * 1024;

/**
 * Changes global settings of Node.js for a server. Call it only in a process that does nothing else.
 */
export function tuneRuntime(): void {
  Buffer.poolSize = BUFFER_POOL_BYTES;
  // Node.js defines these globals with getters, which V8 calls at every use. V8 treats plain
  // properties as constants.
  for (const name of ['Buffer', 'performance'] as const) {
    Object.defineProperty(globalThis, name, { value: globalThis[name], writable: true });
  }
}
