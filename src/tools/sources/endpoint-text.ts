import type { Fs } from '../../base/platform/files/fs.js';

/*
 * A user names a source with one word, which may be a path or a cluster. These functions tell the
 * two apart.
 */

/** Matches `host:port` or a URL, or a list of them. */
const ENDPOINT = /^(([^/]+:\d+,)?(https?|unixs?):\/\/.+|\[[0-9a-fA-F:]+\]:\d+|[^/]+:\d+)$/;

/**
 * Returns the name in `context:NAME`. A name begins with a letter, so that `context:2379` is still
 * a host and a port.
 */
export function contextNameIn(text: string): string | undefined {
  return /^context:([A-Za-z][\w.-]*)$/.exec(text)?.[1];
}

/** Whether a text has the form of endpoints or of `context:NAME`. */
export function namesCluster(text: string): boolean {
  return ENDPOINT.test(text) || contextNameIn(text) !== undefined;
}

/**
 * Returns whether `text` names a server: it looks like an endpoint or names a context, and no file
 * has that name.
 */
export async function isEndpoint(fs: Fs, text: string): Promise<boolean> {
  return namesCluster(text) && (await fs.stat(text)) === undefined;
}
