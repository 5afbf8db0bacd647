/** However the recorded logs are wrapped, packed, split, reversed or merged, they say the same. */

import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { incidentsOf } from '../../../src/tools/doctor/slowness/incidents.js';
import { zipOf, zstdOf } from '../../commands/sources/support.js';
import { SCALE, scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import {
  ENVELOPES,
  type Entry,
  type Envelope,
  entriesOf,
  type Files,
  factsOfFiles,
  OTHER_CRASHES,
  OTHER_LINES,
  tarOf,
} from '../../tools/doctor/log-forms.js';
import { recorded } from '../slowness/recordings.js';
import { HEALTHY_RUNS, INCIDENTS } from '../slowness/table.js';
import { HARMLESS_EVENTS } from './harmless-events.js';
import { recordedLogs } from './recordings.js';
import { OUTAGES } from './table.js';

type Logs = readonly (readonly Entry[])[];

const RECORDINGS = [
  ...[...OUTAGES, ...HARMLESS_EVENTS].map(({ name }) => ({ name, read: () => recordedLogs(name) })),
  // The logs of incidents are too long for `npm test`.
  ...[...HEALTHY_RUNS, ...(SCALE >= 1 ? INCIDENTS : [])].map(({ name }) => ({
    name,
    read: () => recorded(name).afterwards.logs,
  })),
];

const mapped = (files: Files, ending: string, pack: (bytes: Buffer) => Buffer) =>
  Object.fromEntries(
    Object.entries(files).map(([name, content]) => [name + ending, pack(Buffer.from(content))]),
  );
const zipped = (files: Files): Buffer => zipOf(mapped(files, '', (bytes) => bytes));
const byTime = (entries: readonly Entry[]) =>
  entries.toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time));
const fileOf = (entries: readonly Entry[]): string => `${entries[0]?.host}/server.log`;

const PACKINGS: Record<string, (files: Files) => Files> = {
  none: (files) => files,
  gzip: (files) => mapped(files, '.gz', gzipSync),
  zstd: (files) => mapped(files, '.zst', zstdOf),
  zip: (files) => ({ bundle: zipped(files) }),
  'tar.gz': (files) => ({ bundle: gzipSync(tarOf(files)) }),
  'zip in tar.zst': (files) => ({ bundle: zstdOf(tarOf({ 'node.zip': zipped(files) })) }),
};

/** Makes random choices, and remembers them for the message of a failure. */
class Choices {
  readonly made: string[] = [];
  readonly random: Random;

  constructor(seed: number) {
    this.random = seededRandom(seed);
  }

  of<Value>(table: Record<string, Value>): Value {
    const rows = Object.entries(table);
    const [name, value] = rows[this.random.integer(rows.length)] as [string, Value];
    this.made.push(name);
    return value;
  }
}

function documentedForm(logs: Logs, choices: Choices): Files {
  const envelope = choices.of<Envelope>(ENVELOPES);
  const others = [...OTHER_LINES, ...(envelope.hasOrigin ? OTHER_CRASHES : [])];
  const noisy = logs.map((entries) =>
    entries.flatMap((entry) => {
      const text = others[choices.random.integer(10 * others.length)];
      return text === undefined ? entry : [entry, { ...entry, program: 'web', text }];
    }),
  );
  const rotated = (overlap: number) =>
    noisy.flatMap((entries) => {
      const at = 1 + choices.random.integer(entries.length);
      return [
        [fileOf(entries), entries.slice(Math.max(at - overlap, 0))],
        [`${fileOf(entries)}.1`, entries.slice(0, at)],
      ] as const;
    });
  const layout = choices.of<() => readonly (readonly [string, readonly Entry[]])[]>({
    whole: () => noisy.map((entries) => [fileOf(entries), entries]),
    reversed: () => noisy.map((entries) => [fileOf(entries), entries.toReversed()]),
    rotated: () => rotated(0),
    overlapping: () => rotated(20),
    ...(envelope.hasOrigin && {
      concatenated: () => [['export', noisy.flat()]],
      merged: () => [['export', byTime(noisy.flat())]],
      'merged and reversed': () => [['export', byTime(noisy.flat()).reverse()]],
    }),
  });
  const written = layout()
    .filter(([, entries]) => entries.length > 0)
    .map(([name, entries]) => [name, envelope.write(entries)]);
  return choices.of(PACKINGS)({
    ...Object.fromEntries(written),
    'web/0.log': [...OTHER_LINES, ...OTHER_CRASHES].join('\n'),
  });
}

/** Returns a form that loses what the doctor needs, or that it does not know. */
function lossyForm(logs: Logs, choices: Choices): Files {
  const { write } = ENVELOPES.bare;
  const each = (content: (entries: readonly Entry[]) => string | Buffer): Files =>
    Object.fromEntries(logs.map((entries) => [fileOf(entries), content(entries)]));
  return choices.of<() => Files>({
    'merged without labels': () => ({ export: write(byTime(logs.flat())) }),
    'concatenated without labels': () => ({ export: write(logs.flat()) }),
    'unknown envelope': () =>
      each((entries) => entries.map(({ text }) => JSON.stringify({ zeile: text })).join('\n')),
    'newer half in xz': () => ({
      ...mapped(
        each((entries) => write(entries.slice(0, entries.length >> 1))),
        '.1',
        (bytes) => bytes,
      ),
      ...each(() => Buffer.from('\xfd7zXZ\0', 'latin1')),
    }),
    'cut gzip': () => each((entries) => gzipSync(write(entries)).subarray(0, -200)),
  })();
}

async function answerTo(files: Files, maxMemoryBytes = 1e8) {
  const facts = await factsOfFiles(files, { maxMemoryBytes });
  return {
    verdicts: diagnose(facts)
      .map(({ id }) => id)
      .sort(),
    incidents: incidentsOf(facts).map(({ causes }) => causes[0].title),
    members: facts.logs?.length,
    unread: facts.failures,
  };
}

describe('in any form, the server logs give the same verdict or "incomplete"', () => {
  it.for(RECORDINGS)('$name', async (recording) => {
    const logs = Object.entries(recording.read())
      .map(([host, log]) => entriesOf(host, log))
      .filter(({ length }) => length > 0);
    const expected = await answerTo(
      Object.fromEntries(logs.map((entries) => [fileOf(entries), ENVELOPES.bare.write(entries)])),
    );
    expect(expected).toMatchObject({ members: logs.length, unread: [] });
    for (const seed of scaledSeeds(4)) {
      const choices = new Choices(1000 * seed + RECORDINGS.indexOf(recording));
      const documented = await answerTo(
        documentedForm(logs, choices),
        choices.of({ memory: 1e8, disk: 1000 }),
      );
      expect.soft(documented, `seed ${seed}: ${choices.made}`).toEqual(expected);
      const { verdicts } = await answerTo(lossyForm(logs, choices));
      if (verdicts.join() !== 'incomplete')
        expect.soft(verdicts, `seed ${seed}: ${choices.made.at(-1)}`).toEqual(expected.verdicts);
    }
  });
});
