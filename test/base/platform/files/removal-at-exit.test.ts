import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type * as Removal from '../../../../src/base/platform/files/removal-at-exit.js';

/** A copy of the module, without the paths of other tests in this process. */
const OWN_COPY = '../../../../src/base/platform/files/removal-at-exit.ts?own';

it('leaves the first signal to a command that stops gracefully, and ends by the second', async () => {
  const { removeAtExit } = await vi.importActual<typeof Removal>(OWN_COPY);
  const others = process.listeners('SIGQUIT');
  process.removeAllListeners('SIGQUIT');
  const path = mkdtempSync(join(tmpdir(), 'etcdkit-removal-'));
  const kill = vi.spyOn(process, 'kill').mockReturnValue(true);
  // Such a command listens before it writes a file, and only for one signal.
  const stop = vi.fn();
  process.once('SIGQUIT', stop);
  const keep = removeAtExit(path);
  onTestFinished(() => {
    keep();
    for (const listener of others) process.on('SIGQUIT', listener);
    kill.mockRestore();
    rmSync(path, { recursive: true, force: true });
  });

  process.emit('SIGQUIT', 'SIGQUIT');
  expect(stop).toHaveBeenCalledOnce();
  expect(kill).not.toHaveBeenCalled();
  expect(existsSync(path)).toBe(true);

  process.emit('SIGQUIT', 'SIGQUIT');
  expect(kill.mock.calls).toEqual([[process.pid, 'SIGQUIT']]);
  expect(existsSync(path)).toBe(false);
});
