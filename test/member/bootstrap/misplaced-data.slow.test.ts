import { mkdir, readdir, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { withClient } from '../../support/etcd-contents.js';
import { logLines, spawnEtcd } from '../../support/etcd-process.js';
import { tempDir } from '../../support/temp-dir.js';

/** Runs a server until `use` is done, or until it refuses to start. Returns its complaints. */
async function run(directory: string, use = async (_endpoint: string) => {}) {
  const server = spawnEtcd(directory, ['--name=m']);
  onTestFinished(async () => void (await server.kill('SIGKILL')));
  const hasServed = (await server.ready) === 'serving';
  if (hasServed) await use(server.endpoint);
  const { stderr } = await server.kill('SIGTERM');
  const complaints = logLines(stderr).filter(({ level }) => level !== 'info');
  return { hasServed, said: JSON.stringify(complaints) };
}

describe('--data-dir', () => {
  it('is refused inside a data directory, and causes a warning above one', async () => {
    const data = join(await tempDir(), 'data');
    const first = await run(data, (at) =>
      withClient(at, async (c) => void (await c.put('k', 'v'))),
    );
    expect(first.said).not.toContain('--data-dir');
    const before = await readdir(data, { recursive: true });
    for (const part of ['member', 'member/snap', 'member/wal/']) {
      const { hasServed, said } = await run(join(data, part));
      expect(hasServed).toBe(false);
      expect(said).toContain(`set --data-dir to ${data}`);
    }
    expect(await readdir(data, { recursive: true })).toEqual(before);

    const above = await run(dirname(data));
    expect(above).toMatchObject({ hasServed: true, said: expect.stringContaining(`["${data}"]`) });

    // A member that an earlier start has created one level too deep keeps working.
    await rename(join(dirname(data), 'member'), join(data, 'member/member'));
    const nested = await run(join(data, 'member'));
    expect(nested.hasServed).toBe(true);
    expect(nested.said).toContain(`set --data-dir to ${data}`);

    const again = await run(data, async (endpoint) => {
      expect(String((await withClient(endpoint, (c) => c.get('k')))?.value)).toBe('v');
    });
    expect(again.hasServed).toBe(true);
  });

  it('causes a warning if a snapshot was copied into it, but not for other files', async () => {
    const data = await tempDir();
    await writeFile(join(data, 'backup.db'), '');
    await mkdir(join(data, 'lost+found'));
    expect((await run(data)).said).toContain(`"found":["${join(data, 'backup.db')}"]`);
  });
});
