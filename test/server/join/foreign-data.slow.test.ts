import { describe, expect, it } from 'vitest';
import { stablePort } from '../../support/stable-port.js';
import { Host, joinFlag, memberNames } from './support.js';

async function hostWithKey(name: string): Promise<Host> {
  const host = await Host.create(name);
  await host.start();
  await host.client().put('k', name);
  return host;
}

const valueAt = async (host: Host) => (await host.client().get('k'))?.value.toString();

describe('serve --join on the data of another cluster', () => {
  it('refuses, changes nothing, and does both things that it advises', async () => {
    const [a, b] = [await hostWithKey('a'), await hostWithKey('b')];
    await b.stop();
    const flags = [joinFlag(a), '--replace=a'];
    for (let start = 0; start < 2; start++) {
      await expect(b.start(...flags)).rejects.toThrow(/has the data of the cluster \w+, but/);
    }
    expect(await memberNames(a.client())).toEqual(['a']);
    await b.start();
    expect(await valueAt(b)).toBe('b');
    await b.loseDisk();
    await b.join(...flags);
    expect(await valueAt(b)).toBe('a');
  });

  it('warns while no endpoint answers, and refuses once one does', async () => {
    const [a, b] = [await hostWithKey('a'), await hostWithKey('b')];
    await Promise.all([a.stop(), b.stop()]);
    await b.start(joinFlag(a));
    expect(b.log).toContain('that data may belong to another cluster');
    await b.stop();
    await a.start();
    await expect(b.start(joinFlag(a))).rejects.toThrow('has the data of the cluster');
  });

  it('only warns if the member has joined its cluster, and is silent with the old flags', async () => {
    const [a, other] = [await hostWithKey('a'), await hostWithKey('other')];
    const b = await Host.create('b');
    await b.join(joinFlag(a), '--replace=a');
    await b.stop();
    await b.start(joinFlag(other));
    expect(b.log).toContain('--join names another cluster');
    await b.stop();
    b.log = '';
    await b.start(joinFlag(a), '--replace=a');
    expect(b.log).not.toContain('--join');
    expect(await valueAt(b)).toBe('a');
  });
});

it('a member that was added with a wrong peer URL says what it waits for', async () => {
  const [a, b] = [await hostWithKey('a'), await Host.create('b')];
  const url = `http://127.0.0.1:${await stablePort()}`;
  void b.start(joinFlag(a), `--initial-advertise-peer-urls=${url}`);
  await b.untilLogged('this member is still waiting for its cluster');
  expect(b.log).toContain(`${url}. This member cannot reach itself there`);
});

it('--discovery of the v2 API restarts a member, but creates none', async () => {
  const flag = '--discovery=http://127.0.0.1:1/token';
  const a = await hostWithKey('a');
  await a.stop();
  await a.start(flag);
  expect(await valueAt(a)).toBe('a');
  await a.loseDisk();
  await expect(a.start(flag)).rejects.toThrow('--discovery cannot start a member without data');
});
