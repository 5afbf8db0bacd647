import { expect, it } from 'vitest';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { cluster, server } from './facts.js';

/** The second member has another hash than the first and the third. */
function verdictsIfDamaged(...damaged: number[]) {
  const numbers = [1, 2, 3];
  const servers = numbers.map((number) =>
    server(number, { first: { etcdkit_database_mismatch: Number(damaged.includes(number)) } }),
  );
  const hashes = numbers.map((number) => ({
    memberId: `a${number}`,
    hash: number % 2,
    revision: 1000,
    compactRevision: 0,
  }));
  const verdicts = diagnose(cluster(servers, { hashes }));
  const commands = verdicts.flatMap(({ next }) => next.map(({ command }) => command));
  return { ids: verdicts.map(({ id }) => id), commands: commands.join('\n') };
}

it.each([[[1, 3]], [[1]]])('damaged members %j do not outvote an intact one', (damaged) => {
  const { ids, commands } = verdictsIfDamaged(...damaged);
  expect(ids.filter((id) => id === 'data-damaged')).toHaveLength(damaged.length);
  expect(commands).not.toContain('member remove');
});

it('the status shows the damage if there are no metrics', () => {
  const { status, ...facts } = server(1);
  const damaged = {
    ...facts,
    metrics: undefined,
    status: status && { ...status, isMismatched: true },
  };
  const verdicts = diagnose(cluster([damaged, server(2), server(3)]));
  expect(verdicts.map(({ id }) => id)).toContain('data-damaged');
});

it('members without a known fault do', () => {
  const { ids, commands } = verdictsIfDamaged();
  expect(ids).toEqual(['keys-differ']);
  expect(commands).toContain('member remove');
});
