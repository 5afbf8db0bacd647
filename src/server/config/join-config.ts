import { parseRemoteCluster, type RemoteClusterSettings } from './remote-cluster-settings.js';
import type { Settings } from './settings.js';

/** Settings of a member that adds itself to a running cluster. etcd does not have this feature. */
export interface JoinConfig {
  readonly cluster: RemoteClusterSettings;
  /** Name or hexadecimal id of the member to remove; empty: none. */
  readonly replace: string;
  /** How long the member tries to be added; Infinity: no limit. */
  readonly timeoutMillis: number;
  /** Whether the members of the initial cluster form a new cluster if none of them has data. */
  readonly mayCreate: boolean;
}

/**
 * Returns undefined without `--join`.
 * @throws Error if the flags do not fit together
 */
export function parseJoin(settings: Settings): JoinConfig | undefined {
  const cluster = parseRemoteCluster('join', (flag) => settings.get(flag));
  const replace = settings.get('replace');
  const mayCreate = settings.get('join-or-create');
  if (cluster === undefined) {
    if (replace !== '') throw new Error('--replace needs --join');
    if (mayCreate) throw new Error('--join-or-create needs --join');
    if (settings.isSet('join-timeout')) throw new Error('--join-timeout needs --join');
    return undefined;
  }
  if (mayCreate) requireNewCluster(settings);
  const millis = settings.get('join-timeout');
  if (millis < 0) throw new Error('--join-timeout must not be negative');
  // All members must wait at the same time to form a cluster.
  const isUnlimited = millis === 0 || (mayCreate && !settings.isSet('join-timeout'));
  const timeoutMillis = isUnlimited ? Number.POSITIVE_INFINITY : millis;
  return { cluster, replace, timeoutMillis, mayCreate };
}

function requireNewCluster(settings: Settings): void {
  if (!settings.isSet('initial-cluster') || settings.get('initial-cluster') === '') {
    throw new Error('--join-or-create needs --initial-cluster');
  }
  if (settings.get('initial-cluster-state') === 'existing') {
    throw new Error('--join-or-create contradicts --initial-cluster-state=existing');
  }
}
