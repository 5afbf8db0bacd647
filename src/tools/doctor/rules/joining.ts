/**
 * The doctor's rules for a member with an empty data directory that does not get into its cluster:
 * it was never added, its `--initial-cluster` is wrong, nobody is there to join, or it has lost the
 * data that it once had.
 */

import { listText } from '../../../base/list-text.js';
import { clusterCommand, commandAt, initialClusterOf } from '../advice.js';
import type { Facts, MemberFacts } from '../facts.js';
import { failureOf } from '../log-state.js';
import { knownMembers } from '../member-settings.js';
import { nameOf } from '../member-state.js';
import { allOrNothing } from '../procedure.js';
import { rejoinProcedure } from '../rejoin-steps.js';
import { initialCluster, settingOf, settingText, textOf, urlsOf } from '../settings.js';
import { setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import {
  hasLeader,
  isExplained,
  othersText,
  portsAt,
  type Subject,
  type SubjectRule,
  subjectsOf,
} from '../subjects.js';
import { isSameUrl, shareAddress } from '../urls.js';
import {
  type DraftVerdict,
  OBSERVED,
  type Premise,
  type Step,
  type SymptomRule,
} from '../verdict.js';
import { doctorCommand } from './log/authors.js';
import { replacementProcedure } from './recovery.js';

/** Reports why a member without data does not join the members that run. */
export const failedJoin: SubjectRule = (subject, facts) => {
  const { member, settings, directory, condition } = subject;
  if (condition !== 'stopped' || directory?.isEmpty !== true) return [];
  if (facts.clusterId === undefined) return settings ? nobodyToJoin(subject, settings, facts) : [];
  // An empty directory is no fault for etcdkit if it has `--join`, with which it adds itself, or if
  // it has run before, because it then fetches the data again from the other members.
  if (
    settings?.program === 'etcdkit' &&
    (member?.clientUrls.length || settingOf(settings, 'join'))
  ) {
    return [];
  }
  if (member === undefined) return settings ? notAdded(subject, settings, facts) : [];
  // A listed member without client URLs was added, but has never started.
  if (member.clientUrls.length === 0)
    return settings ? wrongMembers(subject, member, settings, facts) : [];
  const premise = usesDirectory(subject, facts);
  return [
    {
      id: 'data-emptied',
      premises: [premise],
      title:
        premise === OBSERVED
          ? `${subject.name} has lost its data, so it must be replaced`
          : `${subject.name} is not running, and its data is not at ${directory.path}`,
      evidence: [
        `it has run in its cluster, but ${directory.path} is empty`,
        'without its data it has forgotten its votes, so etcd stops with "has already been bootstrapped" or "tocommit is out of range"',
        ...othersText(facts, subject),
      ],
      next: [
        allOrNothing(
          {
            text: `If its data still exists elsewhere, such as on a disk that is not mounted, put that at ${directory.path} instead of the next steps`,
            optional: true,
          },
          replacementProcedure(facts, member, directory),
        ),
      ],
    },
  ];
};

/**
 * Says whether an empty directory is known to be the member's. A file of settings does not show what
 * starts etcd: a flag may override its path, or the path may be that of a container.
 */
function usesDirectory(subject: Subject, facts: Facts): Premise {
  const { name, settings, directory, log } = subject;
  if (settings === undefined) return usesDirectoryByLog(subject, facts);
  const isPartial = settings.form === 'variables' || settings.form === 'configuration';
  // Even a failed start creates the subdirectory `member`.
  const hasStartedThere =
    !directory?.lacksMemberDirectory || (log && failureOf(log))?.kind === 'bootstrapped';
  if (!isPartial || hasStartedThere) return OBSERVED;
  return {
    basis: 'assumed',
    claim: `that ${name} uses ${directory?.path} of this machine`,
    check: directoryCheck(name, facts),
  };
}

/**
 * Without settings, an empty directory is given to the only member that is down (`subjects.ts`). But
 * it may be that of a newcomer, so only the member's log can confirm the loss.
 */
function usesDirectoryByLog({ name, directory, log }: Subject, facts: Facts): Premise {
  const hasFailedWithoutData = log !== undefined && failureOf(log)?.kind === 'bootstrapped';
  const path = directory?.path ?? 'DATA_DIR';
  const hasStartedThere = log?.settings['data-dir'] === path && !directory?.lacksMemberDirectory;
  if (hasFailedWithoutData || hasStartedThere) return OBSERVED;
  return {
    basis: 'assumed',
    claim: `that ${path} is the data directory of ${name}`,
    check: directoryCheck(name, facts),
  };
}

/** Asks for the evidence that {@link usesDirectory} accepts. */
function directoryCheck(name: string, facts: Facts): Step {
  return {
    text: `Run the doctor again with what starts ${name}: its systemd unit, manifest or Compose file, or the output of docker inspect. If there is none, add --log with the server log of a start that has failed`,
    command: doctorCommand(facts, '--settings=FILE'),
  };
}

/**
 * Reports a server that is to join, but whose peer URL is not in the list of members. If exactly
 * one added member is waiting to start, and the server's settings do not know that member's URL,
 * the user probably made a typing error in `member add`.
 */
function notAdded(
  subject: Subject,
  settings: SettingsFacts,
  facts: Facts,
): readonly DraftVerdict[] {
  const { name, peerUrls, directory } = subject;
  if (peerUrls.length === 0) return [];
  const members = knownMembers(facts);
  const evidence = [`the members are ${members.map(memberText).join(', ')}`];
  const listed = initialCluster(settings).map(({ url }) => url);
  const [added, ...more] = members.filter(
    (member) => member.name === '' && !shareAddress(member.peerUrls, listed, settings.hosts),
  );
  if (added !== undefined && more.length === 0) {
    // `member update` needs a majority. Without one, `absent-newcomer.ts` gives the advice.
    if (!hasLeader(facts)) return [];
    const words = ['member', 'update', added.id, `--peer-urls=${peerUrls.join()}`];
    const corrected = members.map((member) =>
      member === added ? { ...added, name, peerUrls } : member,
    );
    return [
      {
        id: 'peer-url-differs',
        members: [name, added.id],
        title: `${name} cannot join: it advertises ${peerUrls.join()}, but was added with the peer URL ${added.peerUrls.join()}`,
        evidence,
        next: [
          { text: 'Tell the cluster the right URL', command: clusterCommand(facts, words) },
          ...joinSettings(subject, corrected),
          startStep(subject, 'start'),
        ],
      },
    ];
  }
  const member = { id: '', name, peerUrls, clientUrls: [], isLearner: false };
  return [
    {
      id: 'member-not-added',
      premises: [OBSERVED],
      title: `${name} cannot join: the cluster has no member at ${peerUrls.join()}, so it must be added first`,
      evidence,
      next: [rejoinProcedure(facts, member, directory)],
    },
  ];
}

function memberText(member: MemberFacts): string {
  return `${nameOf(member)} at ${member.peerUrls.join()}`;
}

/** Returns the steps that give a member the settings with which it joins these members. */
function joinSettings(subject: Subject, members: readonly MemberFacts[]): readonly Step[] {
  return [
    ...setSteps(subject, 'initial-cluster', initialClusterOf(members)),
    ...setSteps(subject, 'initial-cluster-state', 'existing'),
  ];
}

/**
 * Reports an added member whose settings do not fit the cluster. When etcd joins, it compares its
 * `--initial-cluster` with the list of the running members, and exits if they differ.
 */
function wrongMembers(
  subject: Subject,
  own: MemberFacts,
  settings: SettingsFacts,
  facts: Facts,
): readonly DraftVerdict[] {
  const [listing, state] = ['initial-cluster', 'initial-cluster-state'].map((each) =>
    settingOf(settings, each),
  );
  const isDiscovered = settings.settings.some(({ name }) =>
    /^discovery(-srv|-endpoints)?$/.test(name),
  );
  if (isDiscovered || [listing, state].some((each) => each && each.value === undefined)) return [];
  const name = textOf(settings, 'name') ?? subject.name;
  const members = knownMembers(facts);
  const entries = initialCluster(settings);
  const isSame = (one: string) => (other: string) => isSameUrl(one, other, settings.hosts);
  const lacking = members.filter(({ peerUrls }) =>
    peerUrls.some((url) => !entries.map((entry) => entry.url).some(isSame(url))),
  );
  const surplus = entries.filter(
    ({ url }) => !members.flatMap(({ peerUrls }) => peerUrls).some(isSame(url)),
  );
  const isOwnEntry = entries.some(
    (entry) => entry.name === name && own.peerUrls.some(isSame(entry.url)),
  );
  const problems = [
    ...(lacking.length > 0
      ? [`its --initial-cluster lacks ${listText(lacking.map(memberText))}`]
      : []),
    ...surplus.map(
      ({ name, url }) => `its --initial-cluster has ${name}=${url}, which matches no member`,
    ),
    ...(isOwnEntry || lacking.includes(own)
      ? []
      : [`its --initial-cluster does not have its --name, ${name}, with its URL`]),
    // A member that `member add` created has no name yet, and must start with the state "existing".
    // A founding member has its name from the beginning, and rightly starts with "new".
    ...(own.name === '' && state?.value !== 'existing'
      ? ['its --initial-cluster-state is not "existing", so it would form a cluster of its own']
      : []),
  ];
  const [problem, ...more] = problems;
  if (problem === undefined) return [];
  const named = members.map((member) => (member === own ? { ...own, name } : member));
  return [
    {
      id: 'initial-cluster-differs',
      title: `${subject.name} cannot join: ${problem}`,
      evidence: [
        ...more,
        ...[listing, state].flatMap((each) => (each ? settingText(each) : [])),
        `the members are ${named.map(memberText).join(', ')}`,
        `${subject.directory?.path} has no data yet, so nothing is lost`,
      ],
      next: [...joinSettings(subject, named), startStep(subject, 'start')],
    },
  ];
}

/**
 * Reports a member with `--initial-cluster-state=existing` when none of the other members answers.
 */
function nobodyToJoin(
  subject: Subject,
  settings: SettingsFacts,
  facts: Facts,
): readonly DraftVerdict[] {
  const state = settingOf(settings, 'initial-cluster-state');
  if (state?.value !== 'existing') return [];
  const own = urlsOf(settings, 'initial-advertise-peer-urls');
  const urls = initialCluster(settings).flatMap(({ url }) =>
    shareAddress([url], own, settings.hosts) ? [] : url,
  );
  const ports = portsAt(facts, 'peer', urls);
  if (ports.some(({ state }) => state === 'etcd' || state === 'open')) return [];
  const create = [
    ...setSteps(subject, 'initial-cluster-state', 'new'),
    startStep(subject, 'start'),
  ];
  const text =
    'If the cluster exists, recover its members instead, and list them in --initial-cluster. The next steps are for a cluster that has never run, and create it without keys';
  return [
    {
      id: 'initial-cluster-differs',
      title: `${subject.name} cannot start: it is configured to join an existing cluster (--initial-cluster-state), but no other member answers`,
      evidence: [
        settingText(state),
        ...ports.map(({ url, state }) => `${url} is ${state}`),
        `${subject.directory?.path} has no data`,
      ],
      next: [{ text, optional: true }, ...create],
    },
  ];
}

/** Reports the directory of a failed first start, if nothing tells why that has failed. */
export const emptyDirectories: SymptomRule = (facts, causes) =>
  facts.directories
    .filter(
      ({ isEmpty, path }) => isEmpty && !facts.settings?.some((each) => each.directory === path),
    )
    .filter((directory) => {
      return !subjectsOf(facts).some(
        (each) => each.directory === directory && isExplained(each, causes),
      );
    })
    .map(({ path }) => ({
      id: 'data-empty',
      title: `${path} has no data: no member has joined or formed a cluster with it`,
      evidence: [
        'it has neither a log nor keys, as when a member exits early during startup. Nothing in it is damaged',
      ],
      next: [
        {
          text: "To find out why, add the member's settings, its server log and the endpoints of the running members",
          command: commandAt(
            facts,
            ['doctor', path, '--settings=FILE', '--log=FILE'],
            ['OTHER_MEMBERS'],
          ),
          optional: true,
        },
      ],
    }));
