/** Less evidence may only turn a check into "not checked", and never raises an alarm by itself. */

import { expect, it } from 'vitest';
import type { Facts, ServerFacts } from '../../../src/tools/doctor/facts.js';
import { conclude } from '../../../src/tools/doctor/rules/conclude.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { logsIn, onlyLogs } from '../../tools/doctor/server-logs.js';
import { FULL_VIEWS } from '../slowness/judge.js';
import { recorded } from '../slowness/recordings.js';
import { HEALTHY_RUNS, INCIDENTS } from '../slowness/table.js';
import { HARMLESS_EVENTS } from './harmless-events.js';
import { recordedLogs, recordedText } from './recordings.js';
import { OUTAGES } from './table.js';

const OF_SERVER = ['metrics', 'probes', 'readMillis', 'position', 'certificate', 'clients'];
const OF_CLUSTER = [
  'hashes',
  'ranges',
  'settings',
  'logs',
  'slowness',
  'history',
  'ports',
  'peers',
];

/** Older recordings have only the reads that failed. */
function withReads(facts: Facts): Facts {
  const hasRead = ({ status, endpoint }: ServerFacts) =>
    status?.leaderId && !facts.failures?.some((text) => text.includes(`read at ${endpoint}`));
  const servers = facts.servers.map((each) =>
    hasRead(each)
      ? { readMillis: Math.max(1, ...(each.probes?.linearizableMillis ?? [])), ...each }
      : each,
  );
  return { ...facts, servers };
}

function withFewer(facts: Facts, isLeftOut: () => boolean): Facts {
  const without = (names: readonly string[]) =>
    Object.fromEntries(names.filter(isLeftOut).map((name) => [name, undefined]));
  const some = <T>(items: readonly T[]) => items.filter(() => !isLeftOut());
  const members = isLeftOut() ? [] : facts.members;
  return {
    ...facts,
    members,
    servers: some(facts.servers).map((server) => ({ ...server, ...without(OF_SERVER) })),
    hashes: facts.hashes && some(facts.hashes),
    logs: facts.logs && some(facts.logs),
    ports: facts.ports && some(facts.ports),
    peers: facts.peers && some(facts.peers),
    directories: some(facts.directories),
    ...without(OF_CLUSTER),
  };
}

const RECORDINGS = [
  ...[...OUTAGES, ...HARMLESS_EVENTS].map(({ name }) => ({
    name,
    read: (): Facts[] => [
      { ...JSON.parse(recordedText(name)), logs: logsIn(...Object.values(recordedLogs(name))) },
    ],
  })),
  ...[...INCIDENTS, ...HEALTHY_RUNS].map(({ name }) => ({
    name,
    read: () => [FULL_VIEWS.live, FULL_VIEWS.afterwards].map((view) => view(recorded(name))),
  })),
];

it.each(RECORDINGS)('no check of $name changes its answer with fewer facts', ({ name, read }) => {
  const random = seededRandom(SEED + name.length);
  const changes = new Set<string>();
  for (const all of read().map(withReads)) {
    const { checks } = conclude(all);
    for (let round = 0; round < scaled(20, 20); round++) {
      const share = round % 2 === 0 ? 0.08 : 0.3;
      const given = withFewer(all, () => random.float() < share);
      for (const [at, check] of conclude(given).checks.entries()) {
        const before = checks[at];
        // Logs and metrics that end in slowness are evidence, which only a member can overrule.
        const isByRecords = () =>
          check.name === 'latency' &&
          check.state === 'failed' &&
          conclude({ ...given, slowness: undefined, history: undefined }).checks[at]?.state !==
            'failed';
        if (check.state !== 'not-checked' && check.state !== before?.state && !isByRecords())
          changes.add(
            `${check.name}: ${before?.state} (${before?.detail}) became ${check.state} (${check.detail})`,
          );
      }
    }
  }
  expect([...changes]).toEqual([]);
});

const HEALTHY_LOGS = [
  ...HARMLESS_EVENTS.map(({ name }) => ({ name, read: () => recordedLogs(name) })),
  ...HEALTHY_RUNS.map(({ name }) => ({ name, read: () => recorded(name).afterwards.logs })),
];

it.each(HEALTHY_LOGS)('no tail of a healthy log of $name raises an alarm', ({ name, read }) => {
  const random = seededRandom(SEED + name.length);
  const alarms: string[] = [];
  for (const [member, log] of Object.entries(read())) {
    if (!conclude(onlyLogs(log)).isHealthy) continue;
    const lines = log.trimEnd().split('\n');
    const lengths = Array.from({ length: scaled(30, 30) }, (_, at) =>
      at < 15 ? at + 1 : Math.ceil(Math.min(lines.length, 400) * random.float()),
    );
    for (const length of lengths) {
      const facts = onlyLogs(lines.slice(-length).join('\n'));
      // A few lines may have nothing that only etcd writes.
      if (facts.logs?.every(({ isFragment }) => isFragment)) continue;
      for (const { title, evidence } of conclude(facts).verdicts)
        alarms.push(`${length} lines of ${member}: ${title}: ${evidence}`);
    }
  }
  expect(alarms).toEqual([]);
});
