import { expect, it } from 'vitest';
import { ROOT, readDocument } from './markdown.js';

const settingOf = (unit: string, name: string): string | undefined =>
  new RegExp(`^${name}=(.*)$`, 'm').exec(readDocument(`docs/examples/${unit}.service`))?.[1];

it.each([
  ['etcd', 'operating'],
  ['etcd-backup', 'backups'],
  ['etcd-follow', 'backups'],
])('%s.service runs as a user that %s.md creates', (unit, guide) => {
  const created = readDocument(`docs/${guide}.md`).match(/(?<=useradd --system .*)\S+$/gm);
  expect(created).toContain(settingOf(unit, 'User'));
});

it.each(['etcd-backup', 'etcd-follow'])('the guide makes the directories of %s.service', (unit) => {
  const paths = readDocument(`docs/examples/${unit}.service`).match(/\/var\/\w+\/\w+/g) ?? [];
  const made = readDocument('docs/backups.md').match(/(?<=^install -d -[og] etcd-backup .*)\S+$/gm);
  expect(paths).not.toEqual([]);
  for (const path of paths) expect(made).toContain(path);
});

it("etcd.service overrides systemd's defaults, which open the directory and end a slow start", () => {
  expect(settingOf('etcd', 'StateDirectoryMode')).toBe('0700');
  expect(settingOf('etcd', 'TimeoutStartSec')).toBe('infinity');
});

it('the guides have the commands that the guest takes from them', async () => {
  const { STEPS } = await import(`${ROOT}/scripts/guest/manual.js`);
  expect(STEPS.encryptVolume).toContain('"$DISK"');
});
