/**
 * The rules that compare what a member has logged at its start with its cluster. No line calls these
 * mistakes an error: the member only stays without a leader, or serves on its own.
 */

import { listText } from '../../../../base/list-text.js';
import { minorOf } from '../../../../base/release.js';
import { commandAt } from '../../advice.js';
import type { Facts } from '../../facts.js';
import {
  failureOf,
  loggedUrls,
  outgoingErrors,
  ownPeerUrls,
  peersOf,
  startTexts,
} from '../../log-state.js';
import { setSteps, startStep } from '../../settings-advice.js';
import { isSameUrl, shareAddress, urlParts, urlText } from '../../urls.js';
import type { Rule, Verdict } from '../../verdict.js';
import { type Author, authorsIn, currentAuthors, examineStep, isCutOff } from './authors.js';

export const loggedMistakes: Rule = (facts) =>
  currentAuthors(facts).flatMap((author) => {
    const failure = failureOf(author.log);
    const isIsolated = failure === undefined && isCutOff(author, facts);
    const found =
      (failure === undefined ? separateCluster(author, facts) : undefined) ??
      (isIsolated || failure?.kind === 'fatal' || failure?.kind === 'downgrade'
        ? skippedVersion(author)
        : undefined) ??
      (isIsolated ? (listensOnLoopback(author) ?? changedPeerUrl(author, facts)) : undefined);
    return found === undefined
      ? []
      : {
          ...found,
          members: [author.name],
          evidence: [...found.evidence, ...startTexts(author.log)],
        };
  });

/** Finds a member that is alone in its cluster, while a larger cluster expects it at its peer URL. */
function separateCluster(author: Author, facts: Facts): Verdict | undefined {
  const { name, log } = author;
  if (log.clusterId === undefined || log.members.length !== 1 || log.run.end !== undefined)
    return undefined;
  const witness = authorsIn(facts).find((other) => {
    const expected = peersOf(other.log).find(({ peerUrls }) =>
      shareAddress(peerUrls, ownPeerUrls(log)),
    );
    const isMissing = outgoingErrors(other.log).some(
      ({ peerId, lastTime = 0 }) => peerId === expected?.id && lastTime > (log.run.startTime ?? 0),
    );
    return expected !== undefined && isMissing;
  });
  const isCalledByOthers = log.events.some(
    ({ kind, incoming }) => kind === 'other-cluster' && incoming,
  );
  const former =
    isCalledByOthers && log.former?.clusterId !== log.clusterId ? log.former?.clusterId : undefined;
  if (witness === undefined && former === undefined) return undefined;
  return {
    id: 'other-cluster',
    title: `${name} runs as a separate cluster, so its keys differ from those of the other members`,
    evidence: [
      `it is the only member of the cluster ${log.clusterId}`,
      witness
        ? `${witness.name} still expects it at ${ownPeerUrls(log).join()}`
        : `it was in the cluster ${former} before, and members of another cluster still connect to it`,
      'this happens when an empty member bootstraps instead of joining, when only one member is restored, or after --force-new-cluster',
    ],
    next: [examineStep(author, facts)],
  };
}

function skippedVersion(author: Author): Verdict | undefined {
  const { version, clusterVersion } = author.log;
  if (version === undefined || clusterVersion === undefined) return undefined;
  const step = minorOf(version) - minorOf(clusterVersion);
  // A start replays old changes of the cluster version, so only an earlier run proves the last one.
  if (step <= 1 || author.log.former === undefined) return undefined;
  return {
    id: 'version-step',
    title: `${author.name} skips a version: its cluster is at ${clusterVersion}, and etcd ${version} is more than one minor version ahead`,
    evidence: [],
    next: [
      {
        text: `Run it with etcd ${clusterVersion} again. Upgrade all members by one minor version at a time`,
      },
      startStep(author, 'restart'),
    ],
  };
}

function listensOnLoopback(author: Author): Verdict | undefined {
  const listened = loggedUrls(author.log, 'listen-peer-urls');
  const [url = ''] = ownPeerUrls(author.log);
  const expected = urlParts(url);
  const isLoopback = (each: string): boolean =>
    /^(127\.0\.0\.1|localhost|::1)$/.test(urlParts(each)?.host ?? '');
  if (
    expected === undefined ||
    listened.length === 0 ||
    !listened.every(isLoopback) ||
    isLoopback(url)
  )
    return undefined;
  return {
    id: 'not-listening',
    title: `${author.name} listens only at ${listText(listened)}, but the other members expect it at ${url}`,
    evidence: [],
    next: [
      ...setSteps(author, 'listen-peer-urls', urlText({ ...expected, host: '0.0.0.0' })),
      startStep(author, 'restart'),
    ],
  };
}

function changedPeerUrl({ name, log }: Author, facts: Facts): Verdict | undefined {
  const advertised = loggedUrls(log, 'initial-advertise-peer-urls');
  const listed = ownPeerUrls(log);
  // A member that has data needs no --initial-advertise-peer-urls, and then logs the default.
  if (advertised.length === 0 || advertised.join() === 'http://localhost:2380') return undefined;
  if (listed.some((url) => advertised.some((own) => isSameUrl(own, url)))) return undefined;
  // A host name and an address may be the same machine, and a log does not show that.
  const isAddress = (url: string): boolean => /^[\d.]+$|:/.test(urlParts(url)?.host ?? '');
  if (listed.every(isAddress) !== advertised.every(isAddress)) return undefined;
  const words = ['member', 'update', log.memberId ?? 'ID', `--peer-urls=${advertised.join()}`];
  return {
    id: shareAddress(listed, advertised) ? 'scheme-differs' : 'peer-url-differs',
    title: `${name} now advertises ${advertised.join()}, but the other members dial its old peer URL, ${listed.join()}`,
    evidence: ['--initial-advertise-peer-urls only takes effect when the member first starts'],
    next: [
      {
        text: 'Give it its old URL back. Or, if the others have quorum and can use the new URL, tell them',
        command: commandAt(facts, words, ['OTHER_MEMBERS']),
      },
    ],
  };
}
