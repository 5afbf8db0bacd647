import { expect, it } from 'vitest';
import { ROOT, readDocument } from './markdown.js';

const settingOf = (unit: string, name: string): string | undefined =>
  new RegExp(`^${name}=(.*)$`, 'm').exec(readDocument(`docs/examples/${unit}.service`))?.[1];

it('etcd.service runs as a user that operating.md creates', () => {
  const created = readDocument('docs/operating.md').match(/(?<=useradd --system .*)\S+$/gm);
  expect(created).toContain(settingOf('etcd', 'User'));
});

it("etcd.service overrides systemd's defaults, which open the directory and end a slow start", () => {
  expect(settingOf('etcd', 'StateDirectoryMode')).toBe('0700');
  expect(settingOf('etcd', 'TimeoutStartSec')).toBe('infinity');
});

it('the guides have the commands that the guest takes from them', async () => {
  const { STEPS } = await import(`${ROOT}/scripts/guest/manual.js`);
  expect(STEPS.encryptVolume).toContain('"$DISK"');
});
