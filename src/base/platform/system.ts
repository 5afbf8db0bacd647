/**
 * The operating system and the runtime. Only `base/platform` may import this file, so that all
 * differences between systems are in one folder.
 */
export const IS_WINDOWS: boolean = process.platform === 'win32';
export const IS_LINUX: boolean = process.platform === 'linux';
/** False for Bun and Deno, which offer the modules of Node.js without all of their behaviour. */
export const IS_NODE: boolean = !('bun' in process.versions || 'deno' in process.versions);
