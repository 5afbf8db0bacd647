import type { Fs } from '../../base/platform/files/fs.js';

/** Matches `host:port` or a URL. */
const ENDPOINT = /^(https?:\/\/.+|unixs?:\/\/.+|\[[0-9a-fA-F:]+\]:\d+|[^/]+:\d+)$/;

/** Returns whether `text` names a server: it looks like an endpoint, and no file has that name. */
export async function isEndpoint(fs: Fs, text: string): Promise<boolean> {
  return ENDPOINT.test(text) && (await fs.stat(text)) === undefined;
}
