import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { SETTING_KNOWLEDGE } from '../../src/server/config/check-settings.js';
import { SERVER_FLAGS } from '../../src/server/config/flag-table.js';
import { RETIRED_FLAGS } from '../../src/server/config/retired-flags.js';
import { realRelease } from '../support/real-programs.js';

const NAMES = Object.keys({ ...SERVER_FLAGS, ...RETIRED_FLAGS });

for (const minor of [7, 5, 4] as const) {
  const { etcd = '', version = '' } = realRelease(minor) ?? {};

  it.skipIf(etcd === '')(
    `the flags that the doctor denies etcd 3.${minor} are unknown to it`,
    () => {
      const denied = NAMES.filter((name) => !SETTING_KNOWLEDGE.hasFlag(name, version));
      // The last flag keeps etcd from starting if it knows the first.
      const refusal = (name: string) =>
        spawnSync(etcd, [`--${name}=1`, '--no-such-flag'], { encoding: 'utf8' }).stderr;
      expect(denied).toContain('join');
      expect(denied.filter((name) => !refusal(name).includes(`not defined: -${name}\n`))).toEqual(
        [],
      );
    },
  );
}
