import { answering, serverName } from '../advice.js';
import type { Rule, Verdict } from '../verdict.js';

/** Releases with a data inconsistency bug, as announced by etcd's maintainers. */
const INCONSISTENT = /^3\.5\.[0-2]$/;
/** During an upgrade, members may differ by one minor version. */
const MAX_MINOR_DIFFERENCE = 1;

/** Reports versions that must not be used, and versions that must not be mixed in a cluster. */
export const versions: Rule = (facts) => {
  const servers = answering(facts).map((server) => {
    return { name: serverName(facts, server), version: server.status?.version ?? '' };
  });
  const evidence = servers.map(({ name, version }) => `${name}: ${version}`);
  const minors = servers.map(({ version }) => Number(version.split('.')[1]));
  const found: Verdict[] = [];
  if (servers.some(({ version }) => INCONSISTENT.test(version))) {
    found.push({
      id: 'version-unsafe',
      title: 'etcd 3.5.0 to 3.5.2 can write different data on different members after a crash',
      evidence,
      next: [{ text: 'Upgrade to the newest 3.5, one member after the other' }],
    });
  }
  if (Math.max(...minors) - Math.min(...minors) > MAX_MINOR_DIFFERENCE) {
    found.push({
      id: 'versions-differ',
      title: 'The versions of the members are too far apart',
      evidence,
      next: [{ text: 'Upgrade the oldest members to the next minor version, one after the other' }],
    });
  }
  return found;
};
