import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { runBinary, startBinary } from '../support/run-binary.js';

describe.skipIf(!hasRealEtcd)('etcdctl against a real server', () => {
  let server: RealEtcd;

  beforeAll(async () => {
    server = await startRealEtcd();
  });

  afterAll(async () => {
    await server.stop();
  });

  const ctl = (argv: readonly string[], options: Parameters<typeof runBinary>[2] = {}) =>
    runBinary('etcdctl', [`--endpoints=${server.endpoint}`, ...argv], options);

  it('preserves every byte of a value from stdin to stdout', async () => {
    const value = Buffer.from(Array.from({ length: 70_000 }, (_, at) => at & 0xff));
    await ctl(['put', 'bytes'], { stdin: value });
    const { stdout } = await ctl(['get', 'bytes', '--print-value-only']);
    expect(stdout).toEqual(Buffer.concat([value, Buffer.from('\n')]));
  });

  it('exits silently when the reader closes the pipe', async () => {
    await ctl(['put', 'large'], { stdin: Buffer.alloc(1_000_000, 'x') });
    const { child, done } = startBinary('etcdctl', [
      `--endpoints=${server.endpoint}`,
      'get',
      'large',
    ]);
    child.stdin.end();
    child.stdout.destroy();
    const { stderr, exitCode } = await done;
    expect(stderr).toBe('');
    expect(exitCode).toBe(141);
  });

  it('warns and waits before it deletes a range that the user may have meant as two keys', async () => {
    await ctl(['put', 'del1', 'x']);
    const started = performance.now();
    const { stdout, stderr } = await ctl(['del', 'del1', 'del2']);
    expect(performance.now() - started).toBeGreaterThan(2000);
    expect(stderr).toBe(
      'Warning: Keys between "del1" and "del2" will be deleted. Please interrupt the command within next 2 seconds to cancel. You can provide `--range` flag to avoid the delay.\n',
    );
    expect(stdout.toString()).toBe('1\n');
    expect((await ctl(['del', 'del1', 'del2', '--range'])).stderr).toBe('');
  });

  it('compares leases and rejects unknown operators in a txn', async () => {
    const granted = (await ctl(['lease', 'grant', '600'])).stdout.toString();
    const id = /^lease ([0-9a-f]{16})/.exec(granted)?.[1] ?? '';
    await ctl(['put', 'leased', 'x', '--lease', id]);
    for (const form of [id, BigInt(`0x${id}`)]) {
      const { stdout } = await ctl(['txn'], { stdin: `lease("leased") = "${form}"\n\n\n\n` });
      expect(stdout.toString()).toBe('SUCCESS\n');
    }
    const refused = await ctl(['txn'], { stdin: 'ver("leased") >= "1"\n\n\n\n' });
    expect(refused).toMatchObject({
      exitCode: 3,
      stderr: 'Error: malformed comparison: ver("leased") >= "1" (unknown operator >=)\n',
    });
    await ctl(['lease', 'revoke', id]);
  });

  describe('a lease id without a letter in a txn', () => {
    const compare = (key: string, id: string, operator = '=') =>
      ctl(['txn'], { stdin: `lease("ids/${key}") ${operator} "${id}"\n\n\n\n` });

    async function putLeased(key: string, ID: bigint) {
      const client = new Client({ endpoints: [server.endpoint] });
      onTestFinished(() => client.close());
      await client.lease.grant({ ID, TTL: 600 });
      await client.kv.put({ key: Buffer.from(`ids/${key}`), lease: ID });
    }

    it.each([
      ['decimal', '2251799813685301', 2251799813685301n],
      ['hexadecimal', '2251799813685302', 0x2251799813685302n],
    ])('is %s if the cluster has that lease', async (key, text, id) => {
      await putLeased(key, id);
      expect((await compare(key, text)).stdout.toString()).toBe('SUCCESS\n');
      expect((await compare(key, text, '!=')).stdout.toString()).toBe('FAILURE\n');
    });

    it('is hexadecimal, as in etcdctl 3.6, if the cluster has both leases or neither', async () => {
      await putLeased('ten', 10n);
      await putLeased('sixteen', 0x10n);
      expect((await compare('sixteen', '10')).stdout.toString()).toBe('SUCCESS\n');
      expect((await compare('ten', '10')).stdout.toString()).toBe('FAILURE\n');
      expect((await compare('sixteen', '12', '<')).stdout.toString()).toBe('SUCCESS\n');
    });

    it('is refused if it is short and only a decimal lease exists, with a form for each', async () => {
      await putLeased('short', 1234n);
      const { exitCode, stdout, stderr } = await compare('short', '1234');
      expect({ exitCode, stdout: stdout.toString() }).toEqual({ exitCode: 3, stdout: '' });
      const [, decimal = '', hexadecimal = ''] =
        /"(\w+)" if it is decimal, or "(\w+)" if it is hexadecimal/.exec(stderr) ?? [];
      expect((await compare('short', decimal)).stdout.toString()).toBe('SUCCESS\n');
      expect((await compare('short', hexadecimal)).stdout.toString()).toBe('FAILURE\n');
    });
  });

  it('prints the usage if a request in a txn has an invalid flag', async () => {
    const { stderr, exitCode } = await ctl(['txn'], { stdin: '\nput k v --bogus\n\n\n' });
    expect(stderr).toMatch(
      /^Usage:\n {3}put \[options\] <key> <value>[\s\S]*Error: invalid txn request: put k v --bogus\n$/,
    );
    expect(exitCode).toBe(3);
  });

  it('sorts, limits and counts keys with get, and refuses contradictory flags', async () => {
    for (const key of ['s1', 's2', 's3']) await ctl(['put', key, key]);
    const { stdout } = await ctl(['get', 's', '--prefix', '--order', 'DESCEND', '--limit=2']);
    expect(stdout.toString()).toBe('s3\ns3\ns2\ns2\n');
    const count = await ctl(['get', 's', '--prefix', '--count-only', '-w', 'fields']);
    expect(count.stdout.toString()).toContain('"Count" : 3\n');
    const refused = await ctl(['get', 's', '--count-only']);
    expect(refused).toMatchObject({
      exitCode: 128,
      stderr: 'Error: --count-only is only for `--write-out=fields`\n',
    });
    const bounds = await ctl(['get', 's', '--min-mod-rev=5', '--max-mod-rev=4']);
    expect(bounds).toMatchObject({
      exitCode: 4,
      stderr: 'Error: getMinModRev(=5) > getMaxModRev(=4)\n',
    });
  });

  it('prints a second line that says why the server cannot be reached', async () => {
    const endpoint = await refusingEndpoint();
    const { stderr, exitCode } = await runBinary('etcdctl', [
      `--endpoints=${endpoint}`,
      '--command-timeout=1s',
      'get',
      'k',
    ]);
    const lines = stderr.split('\n').filter((line) => !line.startsWith('{'));
    expect(lines).toEqual([
      'Error: context deadline exceeded',
      `${endpoint}: connection refused (is the server running and listening there?)`,
      '',
    ]);
    expect(exitCode).toBe(1);
  });

  it('ignores ETCDCTL_COMMAND_TIMEOUT for get, but not for compaction', async () => {
    const environment = {
      ETCDCTL_ENDPOINTS: await refusingEndpoint(),
      ETCDCTL_COMMAND_TIMEOUT: '100ms',
    };
    const timed = async (argv: readonly string[]) => {
      const started = performance.now();
      await runBinary('etcdctl', argv, { environment });
      return performance.now() - started;
    };
    // The default timeout is 5 s.
    expect(await timed(['compaction', '5'])).toBeLessThan(5_000);
    expect(await timed(['get', 'k'])).toBeGreaterThan(4_500);
  });

  it('reports that it is waiting if a command has no deadline', async () => {
    const endpoint = await refusingEndpoint();
    const running = startBinary('etcdctl', [`--endpoints=${endpoint}`, 'lease', 'list']);
    const said = new Promise<string>((resolve) => {
      running.child.stderr.on('data', (chunk: Buffer) => resolve(chunk.toString()));
    });
    expect(await said).toBe(
      `still waiting for a connection: ${endpoint}: connection refused (is the server running and listening there?)\n`,
    );
    running.child.kill('SIGINT');
    expect((await running.done).exitCode).toBe('SIGINT');
  });
});
