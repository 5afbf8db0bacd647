import type { IncomingMessage, ServerResponse } from 'node:http';
import { allowOnlyGet, reply } from './responses.js';

/** The versions that `/version` reports. */
export interface VersionSource {
  readonly serverVersion: string;
  /** Returns the cluster version, for example `3.7.0`, or undefined if it is not decided yet. */
  clusterVersion(): string | undefined;
  /** Returns the storage version, for example `3.7.0`, or undefined if it is unknown. */
  storageVersion(): string | undefined;
}

/** Serves `/version` to clients and peers. */
export function serveVersion(
  versions: VersionSource,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  if (!allowOnlyGet(request.method, response)) return;
  const body = JSON.stringify({
    etcdserver: versions.serverVersion,
    etcdcluster: versions.clusterVersion() ?? 'not_decided',
    storage: versions.storageVersion() ?? 'unknown',
  });
  reply(response, 200, body, { 'Content-Type': 'application/json' });
}
