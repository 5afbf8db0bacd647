import { constants } from 'node:os';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { expectRefusal, run } from '../../safety/support.js';
import { listed, restored } from '../backup-scene.js';
import { controlPlane, put } from './node.js';

/** Makes a call fail for some files, with an error that Node.js knows only by its number. */
function failing(
  call: 'stat' | 'syncDirectory',
  name: 'ESTALE' | 'EDQUOT',
  files: RegExp,
  times = Infinity,
) {
  const real = nodeFs[call];
  const code = `Unknown system error -${constants.errno[name]}`;
  let left = times;
  const spy = vi.spyOn(nodeFs, call).mockImplementation((async (path: string) => {
    if (!files.test(path) || left-- <= 0) return real(path);
    throw Object.assign(new Error(code), {
      code,
      errno: -constants.errno[name],
      syscall: call,
      path,
    });
  }) as never);
  onTestFinished(() => spy.mockRestore());
}

describe.skipIf(IS_WINDOWS)('a store on a share', () => {
  it('names a full quota', async () => {
    const { backup } = await controlPlane();
    failing('syncDirectory', 'EDQUOT', /store$/);
    expectRefusal(await run(backup), 'disk quota exceeded');
  });

  it('takes a backup although other files are stale', async () => {
    const { store, backUp, fill } = await controlPlane();
    const { name } = await backUp();
    put(`${store}/.nfs0001`);
    const revision = await fill(1);
    failing('stat', 'ESTALE', new RegExp(`nfs0001|${name}`));
    await backUp();
    expect((await restored(store)).revision).toBe(revision);
  });

  it.each([2, Infinity])('does not overlook a backup that is stale %d times', async (times) => {
    const { store, backUp, fill } = await controlPlane();
    await backUp();
    await fill(1);
    const { name } = await backUp();
    failing('stat', 'ESTALE', new RegExp(name), times);
    expect((await listed(store)).at(-1)).toMatchObject({ name, restorable: times === 2 });
  });
});
