import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { parse } from './support.js';

describeReleases('the flags of a real etcd', ALL_RELEASES, ({ etcd }) => {
  it('are all defined here', () => {
    const { stdout, stderr } = spawnSync(etcd, ['--help'], { encoding: 'utf8' });
    const names = [...`${stdout}${stderr}`.matchAll(/^\s+(--[a-z][a-z0-9-]+)/gm)].map(
      ([, name]) => name,
    );
    expect(names.length).toBeGreaterThan(70);
    const isUnknown = (text: string): boolean => text.includes('flag provided but not defined');
    const unknown = names.filter((name) => {
      const parsed = parse([`${name}=1`]);
      return parsed.kind === 'exit' && isUnknown(parsed.stderr);
    });
    // The help of some releases lists flags that they do not have.
    const hasIt = (name: string | undefined): boolean =>
      !isUnknown(spawnSync(etcd, ['--version', `${name}=1`], { encoding: 'utf8' }).stderr);
    expect(unknown.filter(hasIt)).toEqual([]);
  });
});
