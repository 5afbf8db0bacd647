import { expect, it, onTestFinished, vi } from 'vitest';
import { type EnoughTest, historyQuestion } from '../../../src/tools/read/history-question.js';
import { read } from '../../../src/tools/read/read.js';
import { prefixRange } from '../../../src/tools/sources/source.js';
import { type Step, World } from '../sources/world.js';

const LIMIT = 20;

const put = (key: string, value: string): Step => ({
  changes: [{ kind: 'put', key, value, lease: 0n }],
});
const puts = (count: number, prefix: string): Step[] =>
  Array.from({ length: count }, (_, at) => put(`${prefix}${at % 7}`, `${at}`));

function enoughTest(): EnoughTest {
  let count = 0;
  return ({ changes }) => {
    count += changes.length;
    return count >= LIMIT;
  };
}

/** Asks a file for the last changes of the prefix `a/`, and counts the changes that it decodes. */
async function latestOf(steps: readonly Step[], from?: number) {
  const world = await World.play(steps);
  const source = await world.source();
  onTestFinished(async () => {
    await source.close();
    await world.close();
  });
  let decoded = 0;
  const changesOfFile = source.changes.bind(source);
  vi.spyOn(source, 'changes').mockImplementation(async function* (request) {
    for await (const changes of changesOfFile(request)) {
      decoded += changes.length;
      yield changes;
    }
  });
  const range = prefixRange(Buffer.from('a/'));
  const reading = read([source], historyQuestion({ range, from, enoughTest }));
  const found = [];
  for await (const { changes } of reading) found.push(...changes);
  const expected = [...world.events].flatMap(([revision, events]) =>
    events
      .filter(({ key }) => key.startsWith('a/'))
      .map(({ key, keyValue }) => [keyValue, world.states.get(revision - 1)?.get(key)]),
  );
  expect(found.slice(-LIMIT).map(({ keyValue, previous }) => [keyValue, previous])).toEqual(
    expected.slice(-LIMIT),
  );
  const { summary, completeness } = await reading.result();
  expect(summary.count).toBe(found.length);
  return { decoded, summary, shortfalls: completeness.shortfalls.map(({ kind }) => kind) };
}

it('decodes only the end of a long history in a file, and says where it began', async () => {
  const { decoded, summary } = await latestOf(puts(2000, 'a/'));
  expect(decoded).toBeLessThan(300);
  expect(summary.readFrom).toBe(summary.revision - summary.count + 1);
});

it('goes further back if the last revisions have changed other keys', async () => {
  const { decoded } = await latestOf([...puts(3200, 'a/'), ...puts(900, 'b/')]);
  expect(decoded).toBeLessThan(300);
});

it('reads everything if the end has too few changes', async () => {
  const { summary } = await latestOf([...puts(30, 'a/'), ...puts(1500, 'b/'), ...puts(5, 'a/')]);
  expect(summary).toMatchObject({ count: 35, readFrom: undefined });
});

it('still reports a start that is compacted, but does not read back to any other', async () => {
  const steps = [...puts(100, 'a/'), { kept: 50 }, ...puts(1500, 'a/')];
  expect(await latestOf(steps, 51)).toMatchObject({ shortfalls: ['lost-changes'] });
  expect(await latestOf(steps, 52)).toMatchObject({ shortfalls: [], decoded: 250 });
});

it('reads a window of large values a second time instead of holding it', async () => {
  const large = Array.from({ length: 200 }, (_, at) => put('a/large', `${at}`.padEnd(100_000)));
  const { decoded, summary } = await latestOf([...puts(1000, 'a/'), ...large]);
  expect(decoded).toBe(2 * summary.count);
});
