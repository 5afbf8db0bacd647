import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CHEAP_HASHES } from '../support/patience.js';
import { hasRealEtcd } from '../support/real-etcd.js';
import { level } from './command-runner.js';
import { compareInvocation, openRunners, startServers } from './compare.js';
import { AUTH } from './invocations/auth.js';

describe.skipIf(!hasRealEtcd)('auth, user and role commands', () => {
  let servers: Awaited<ReturnType<typeof startServers>>;
  let runners: ReturnType<typeof openRunners>;

  beforeAll(async () => {
    servers = await startServers([CHEAP_HASHES]);
    runners = openRunners(servers);
    await level(runners.all);
  });

  afterAll(async () => {
    runners?.close();
    await servers?.stop();
  });

  it.each(AUTH)('$name', async (invocation) => {
    await compareInvocation(runners, invocation);
  });

  it('have a unique name for every invocation', () => {
    const names = AUTH.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
  });

  it('are covered by enough invocations, run as several different users', () => {
    const commands = AUTH.filter(({ argv }) => {
      return argv.slice(0, 2).some((word) => ['auth', 'user', 'role'].includes(word));
    });
    const by = (user: string) => commands.filter(({ argv }) => argv.includes(`--user=${user}`));
    expect(commands.length).toBeGreaterThanOrEqual(60);
    expect(by('root:rootpw').length).toBeGreaterThanOrEqual(10);
    expect(by('alice:alicepw').length).toBeGreaterThanOrEqual(10);
    expect(commands.filter(({ name }) => name.endsWith(' as nobody')).length).toBeGreaterThan(10);
  });
});
