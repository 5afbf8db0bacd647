import { expect, it } from 'vitest';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { notesOf } from '../../../src/tools/doctor/rules/notes.js';
import type { SettingsFacts } from '../../../src/tools/doctor/start-facts.js';
import { cluster, directory, server } from './facts.js';
import { logsIn, zap } from './server-logs.js';

function settingsWith(value: string): SettingsFacts {
  const file = 'm1.yml';
  const settings = Object.entries({ name: 'm1', 'force-new-cluster': value }).map(
    ([name, value], at) => ({ name, spelling: name, value, file, line: at + 1 }),
  );
  return {
    ...{ file, form: 'configuration', home: { file, syntax: 'key' }, program: 'etcd', settings },
    ...{ ignored: [], refusals: [], isOfThisMachine: true, files: [], hosts: {} },
  };
}

const logs = logsIn(
  zap('info', 'starting an etcd server', { name: 'm1', 'force-new-cluster': true }),
);
const afterRemoval = { clusterId: 'c1', directories: [directory(2, { isRemoved: true })] };

it.each([
  ['its settings', { settings: [settingsWith('true')] }],
  ['its start line', { logs }],
])('force-new-cluster in %s is removed before a dropped member is added again', (_, evidence) => {
  const [first, second] = diagnose(cluster([server(1)], { ...afterRemoval, ...evidence }));
  expect(first?.next).toMatchObject([{ text: expect.stringContaining('force-new-cluster') }]);
  expect(second?.id).toBe('member-removed');

  const alone = cluster([server(1)], { clusterId: 'c1', ...evidence });
  expect(diagnose(alone)).toEqual([]);
  expect(notesOf(alone).join()).toContain('--force-new-cluster');
});

it('the settings overrule the start line', () => {
  const facts = cluster([server(1)], { ...afterRemoval, logs, settings: [settingsWith('false')] });
  expect(diagnose(facts).map(({ id }) => id)).toEqual(['member-removed']);
  expect(notesOf(facts).join()).not.toContain('force');
});
