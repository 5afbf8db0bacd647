import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { descriptorLimit } from '../../../../src/base/platform/process/descriptor-limit.js';

it('descriptorLimit returns the same limit that a child process has', async () => {
  const told = execFileSync('/bin/sh', ['-c', 'ulimit -n'], { encoding: 'utf8' }).trim();
  expect(await descriptorLimit()).toBe(told === 'unlimited' ? undefined : Number(told));
});
