/**
 * Matches the settings files that the user has named with the members and data directories that
 * they belong to. A file does not contain its member's id, and the rules need the match most when
 * the name or a URL in the file is wrong.
 */

import type { DirectoryFacts, Facts, MemberFacts } from './facts.js';
import { textOf, urlsOf } from './settings.js';
import type { SettingsFacts } from './start-facts.js';
import { shareAddress } from './urls.js';

/**
 * Returns the most current list of members: the cluster's, or else that of a peer port or a
 * directory.
 */
export function knownMembers({ members, ports = [], directories }: Facts): readonly MemberFacts[] {
  const lists = [members, ...ports.map((each) => each.members ?? []), newestMembers(directories)];
  return lists.find(({ length }) => length > 0) ?? [];
}

/**
 * Returns the members of the first directory's cluster, from its directory with the most data. That
 * of a member that stopped earlier may still list members that have been removed.
 */
export function newestMembers(directories: readonly DirectoryFacts[]): readonly MemberFacts[] {
  const listing = directories.filter(({ members }) => members.length > 0);
  const [newest] = listing
    .filter(({ clusterId }) => clusterId === listing[0]?.clusterId)
    .toSorted((a, b) => (b.reach ?? 0) - (a.reach ?? 0));
  return newest?.members ?? [];
}

/** Returns the examined data directory that these settings name. */
export function directoryOf(facts: Facts, settings: SettingsFacts): DirectoryFacts | undefined {
  return facts.directories.find(({ path }) => path === settings.directory);
}

/**
 * Returns the member that these settings are for. The name, the peer URL and the data directory in
 * the settings each point to a member, and any one of them may be the mistake that the doctor is
 * looking for. If name and URL agree, they decide. Otherwise the directory counts first, then the
 * name, then the URL.
 */
export function memberOf(facts: Facts, settings: SettingsFacts): MemberFacts | undefined {
  const members = knownMembers(facts);
  const name = textOf(settings, 'name');
  const urls = urlsOf(settings, 'initial-advertise-peer-urls');
  const { memberId } = directoryOf(facts, settings) ?? {};
  const atUrl = members.find(({ peerUrls }) => shareAddress(peerUrls, urls, settings.hosts));
  const named = members.find((member) => member.name === name);
  // A member that was added has no name until it has started.
  if (atUrl !== undefined && (atUrl === named || atUrl.name === '')) return atUrl;
  return members.find(({ id }) => id === memberId) ?? named ?? atUrl;
}

/** Finds the settings of a member, also of one that the cluster does not list. */
export function settingsOf(
  facts: Facts,
  member: MemberFacts,
  directory?: DirectoryFacts,
): SettingsFacts | undefined {
  return facts.settings?.find(
    (settings) =>
      (directory !== undefined && settings.directory === directory.path) ||
      memberOf(facts, settings)?.id === member.id ||
      shareAddress(
        member.peerUrls,
        urlsOf(settings, 'initial-advertise-peer-urls'),
        settings.hosts,
      ),
  );
}
