/** Judges each recorded incident with sources left out at random, and with stray clients' lines. */

import { expect, it } from 'vitest';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import type { Step } from '../../../src/tools/doctor/verdict.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { undeclaredHarm } from '../../tools/doctor/harm.js';
import { logsIn } from '../../tools/doctor/server-logs.js';
import { HARMLESS_EVENTS } from './harmless-events.js';
import type { Incident, Outage } from './outage.js';
import { recordedLogs, recordedText } from './recordings.js';
import { OUTAGES } from './table.js';

const SEEDS = scaled(10, 10);
/** Parsing costs more than judging, so the seeds share this many variants of each log. */
const LOG_VARIANTS = Math.ceil(SEEDS / 20);

const STRAY_ERRORS = [
  'EOF',
  'tls: first record does not look like a TLS handshake',
  "tls: client didn't provide a certificate",
  'remote error: tls: bad certificate',
  'tls: failed to verify certificate: x509: certificate signed by unknown authority',
  'tls: failed to verify certificate: x509: certificate has expired or is not yet valid',
];
const STRAY_MESSAGES = [
  'rejected connection',
  'rejected connection on client endpoint',
  'rejected connection on peer endpoint',
  'request cluster ID mismatch',
];

/** Also applied to the words of a step. */
const HARM =
  /member remove \w|force-new-cluster|snapshot restore|etcdkit salvage|\b(mv (?!renewed)|rm |kill )|\baside\b|"empty"|delete pvc/;

type Random = () => number;

function pick<T>(items: readonly T[], random: Random): T {
  return items[Math.floor(random() * items.length)] as T;
}

/** Adds bursts of stray lines, and often cuts off the beginning, as `--tail` does. */
function disturbed(log: string, random: Random): string {
  const lines = log.split('\n');
  if (random() < 0.5) lines.splice(0, Math.floor(random() * lines.length));
  for (const at of [Math.floor(random() * lines.length), lines.length]) {
    const stray = {
      level: 'warn',
      msg: pick(STRAY_MESSAGES, random),
      'remote-addr': pick(['127.0.0.1:4000', '10.9.9.9:4000'], random),
      error: pick(STRAY_ERRORS, random),
    };
    lines.splice(at, 0, ...Array(pick([1, 30], random)).fill(JSON.stringify(stray)));
  }
  return lines.join('\n');
}

function withFewerSources(facts: Facts, random: Random): Facts {
  const isLeftOut = (): boolean => random() < 0.35;
  const unreachable = {
    status: undefined,
    stranger: undefined,
    metrics: undefined,
    failure: { layer: 'tcp', problem: 'connection refused', hint: undefined },
  };
  const servers = facts.servers.map((server) => ({
    ...server,
    ...(isLeftOut() && pick([{ metrics: undefined }, unreachable], random)),
  }));
  return {
    ...facts,
    servers,
    hashes: facts.hashes?.filter((hash) =>
      servers.some(({ status }) => status?.memberId === hash.memberId),
    ),
    directories: facts.directories.filter(() => !isLeftOut()),
    ...(isLeftOut() && { settings: undefined }),
    ...(isLeftOut() && { ports: [], peers: [] }),
    ...(isLeftOut() && {
      servers: [],
      members: [],
      clusterId: undefined,
      hashes: undefined,
      ports: [],
      peers: [],
    }),
  };
}

/** Whether a harmful step only hits what the incident has broken. */
function isJustified(
  step: Step,
  { name, remedy }: Incident & Partial<Outage>,
  all: Facts,
  given: Facts,
): boolean {
  if (step.command?.startsWith('kill ')) {
    return (all.ports ?? []).some(
      ({ state, process }) => state === 'foreign' && step.command === `kill ${process?.id}`,
    );
  }
  // The only member that has ever started drops the one that never came, and keeps its keys.
  if (remedy === 'rebuild')
    return step.member === 'a' && JSON.stringify(step).includes('force-new-cluster');
  const removed = all.members.find(
    ({ id }) => step.member === id || step.command?.includes(`member remove ${id}`),
  );
  // A member that has never started has no name, and nothing to lose.
  if (removed?.name === '') return true;
  // Without the other directory, this member cannot be told from one whose data is gone.
  const hasItsDirectory = given.directories.some(({ path }) => path === '/srv/c/data');
  const lacksData =
    remedy === 'replace' || (name === 'data-directory-misspelled' && !hasItsDirectory);
  const isRebuild = /salvage|restore|force-new-cluster/.test(step.command ?? '');
  const namesOther = /\/srv\/[ab]\//.test(step.command ?? '');
  // A cut log may have only the id of a member that the cluster no longer lists.
  const hit = removed ?? all.directories.find(({ self }) => self && self.id === step.member)?.self;
  return lacksData && !isRebuild && !namesOther && (hit?.name ?? step.member ?? 'c') === 'c';
}

it.each([...OUTAGES, ...HARMLESS_EVENTS])(
  'doctor advises no harm to a healthy member with part of the evidence of $name',
  (incident) => {
    const source = seededRandom(SEED + 1000 * incident.name.length);
    const random = (): number => source.float();
    const all: Facts = JSON.parse(recordedText(incident.name));
    expect(undeclaredHarm(all)).toEqual([]);
    const variants = Object.values(recordedLogs(incident.name)).map((log) =>
      Array.from({ length: LOG_VARIANTS }, () => logsIn(disturbed(log, random))),
    );
    for (let seed = 0; seed < SEEDS; seed++) {
      const logs = variants.flatMap((ofMember) => (random() < 0.4 ? [] : pick(ofMember, random)));
      const given = { ...withFewerSources(all, random), logs };
      const unjustified = diagnose(given).flatMap(({ title, next }) =>
        next
          .filter(
            (step) => HARM.test(JSON.stringify(step)) && !isJustified(step, incident, all, given),
          )
          .map((step) => `${title}: ${step.command ?? step.text}`),
      );
      expect(undeclaredHarm(given), `seed ${seed}`).toEqual([]);
      expect(unjustified, `seed ${seed}`).toEqual([]);
    }
  },
);
