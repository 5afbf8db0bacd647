import { listText } from '../../../base/list-text.js';
import { groupedBy } from '../../../base/maps.js';
import type { Setting } from './need.js';

/** An etcd in which the API server keeps some resources, apart from all others. */
export interface SecondEtcd {
  readonly note: string;
  /** False if it has only events, which expire within an hour anyway. */
  readonly hasLastingData: boolean;
}

/** Reads `--etcd-servers-overrides`, a list of `GROUP/RESOURCE#URL;URL`. */
export function secondEtcdsIn(settings: readonly Setting[]): SecondEtcd[] {
  const listOf = (flag: string): string[] =>
    settings.flatMap(([name, value]) => (name === flag ? value.split(',') : []));
  const ownServers = listOf('etcd-servers');
  const overrides = listOf('etcd-servers-overrides').flatMap((item) => {
    const [, group, plural, servers = ''] = /^([^/#]*)\/([^#]+)#(.+)$/.exec(item) ?? [];
    if (plural === undefined || servers.split(';').some((url) => ownServers.includes(url)))
      return [];
    return { servers, resource: group ? `${plural}.${group}` : plural };
  });
  return [...groupedBy(overrides, ({ servers }) => servers)].map(([servers, kept]) => {
    const resources = [...new Set(kept.map(({ resource }) => resource))];
    return {
      note: `kube-apiserver keeps ${listText(resources)} in a second etcd, at ${servers.replaceAll(';', ',')} (--etcd-servers-overrides); a backup has the data of one etcd, so each needs its own`,
      hasLastingData: resources.some((resource) => resource !== 'events'),
    };
  });
}
