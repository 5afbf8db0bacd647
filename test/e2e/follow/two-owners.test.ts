import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/client.js';
import { startSwitchedLink } from '../../support/switched-link.js';
import { until } from '../../support/until.js';
import { run } from '../bad-day/scene.js';
import {
  clientOf,
  enableLogins,
  promote,
  SOURCES,
  startFollower,
  startSource,
  untilError,
} from './scene.js';

const TTL = 5;

/** Puts a key on a lease, and renews that until the returned function is called. */
async function hold(client: Client, key: string): Promise<() => Promise<void>> {
  const { ID: lease } = await client.lease.grant({ TTL });
  await client.put(key, '', { lease });
  let isHeld = true;
  const renewing = (async () => {
    while (isHeld) {
      await client.lease.keepAliveOnce(lease);
      await new Promise((resolve) => setTimeout(resolve, 300));
    }
  })();
  const release = (): Promise<void> => {
    isHeld = false;
    return renewing;
  };
  onTestFinished(release);
  return release;
}

describe.each(SOURCES)('a cluster that follows %s', (kind) => {
  it('does not take a source that refuses it as lost, and reports one that comes back so', async () => {
    const source = await startSource(kind);
    await enableLogins(source.client);
    const link = await startSwitchedLink(source.endpoint);
    onTestFinished(() => link.close());
    const { endpoint } = await startFollower(link.endpoint, ['--follow-user=root:pw']);
    const root = { user: 'root', password: 'pw' };
    link.switchTo(undefined);
    await clientOf(source.endpoint, root).auth.userChangePassword('root', 'other');
    link.switchTo(source.endpoint);
    const admin = clientOf(endpoint, root);
    await untilError(admin, /refuses the user of --follow/);
    const takeOver = () => promote(endpoint, '--source-is-lost', '--user=root:pw');
    expect(await takeOver()).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/the source still runs.*refuses the user.*stop its members/),
    });
    link.switchTo(undefined);
    expect(await takeOver()).toMatchObject({ exitCode: 0 });
    link.switchTo(source.endpoint);
    await untilError(admin, /still runs, but this cluster cannot see its late writes/);
    expect((await run('doctor', [endpoint, '--user=root:pw'])).stdout).toContain(
      'may still accept',
    );
  });

  it('takes the renewal of a lease at the source as a use of it', async () => {
    const source = await startSource(kind);
    const { client, endpoint } = await startFollower(source.endpoint, ['--follow-prefix=/app/']);
    await hold(client, '/app/ours');
    await hold(source.client, '/other/theirs');
    const release = await hold(source.client, '/app/theirs');
    expect(await promote(endpoint, '--quiet-time=4s')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/still renew the leases of these keys .*: \/app\/theirs\n/),
    });

    // Without a quiet time, the renewals show only after the promotion.
    expect(await promote(endpoint)).toMatchObject({ exitCode: 0 });
    const { ID: longer } = await client.lease.grant({ TTL: TTL + 3 });
    await client.put('/app/timer', '', { lease: longer });
    await untilError(client, /still renew the leases of these keys.*: \/app\/theirs$/);
    await until('a longer lease ends', async () => !(await client.get('/app/timer')));
    expect(await client.get('/app/theirs')).toBeDefined();
    await release();
    await until('the lock is free', async () => !(await client.get('/app/theirs')));
    expect(await source.client.get('/app/theirs')).toBeUndefined();
    await expect.poll(async () => (await client.maintenance.status()).errors).toEqual([]);
  });
});
