import { argumentBytes } from '../../base/argument-bytes.js';
import { shownKey } from '../../base/shown-key.js';
import { parseRemoteCluster, type RemoteClusterSettings } from './remote-cluster-settings.js';
import type { Settings } from './settings.js';

/** Settings of a cluster that follows another. etcd does not have this feature. */
export interface FollowConfig {
  readonly source: RemoteClusterSettings;
  /** In ascending order; empty: all keys. */
  readonly prefixes: readonly Buffer[];
}

/**
 * Returns undefined without `--follow`.
 * @throws Error if the flags do not fit together
 */
export function parseFollow(settings: Settings): FollowConfig | undefined {
  const source = parseRemoteCluster('follow', (flag) => settings.get(flag));
  const prefixes = settings.get('follow-prefix').map(argumentBytes).sort(Buffer.compare);
  if (source === undefined) {
    if (prefixes.length > 0) throw new Error('--follow-prefix needs --follow');
    return undefined;
  }
  // An empty value usually comes from a variable that is not set.
  if (prefixes[0]?.length === 0) {
    throw new Error('--follow-prefix must not be empty; leave it out to follow all keys');
  }
  for (const [position, prefix] of prefixes.entries()) {
    const next = prefixes[position + 1];
    if (next?.subarray(0, prefix.length).equals(prefix) !== true) continue;
    throw new Error(`--follow-prefix ${shownKey(next)} overlaps ${shownKey(prefix)}`);
  }
  return { source, prefixes };
}

/** Says why the flags do not fit a cluster that follows, or has followed, these prefixes. */
export function followFlagsRefusal(
  follow: FollowConfig | undefined,
  prefixes: readonly Buffer[],
  isPromoted: boolean,
): string | undefined {
  const flags = prefixes.map((prefix) => ` --follow-prefix ${shownKey(prefix)}`).join('');
  if (follow === undefined) {
    if (isPromoted) return undefined;
    return `this cluster follows another; start it with --follow ENDPOINTS${flags} until it is promoted`;
  }
  const isSame =
    follow.prefixes.length === prefixes.length &&
    follow.prefixes.every((prefix, at) => prefixes[at]?.equals(prefix));
  if (isSame) return undefined;
  return `the prefixes of a cluster cannot change; this one began with${flags || ' no --follow-prefix'}`;
}
