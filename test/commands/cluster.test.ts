import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type RefusingAddress, refusingAddress } from '../support/loopback.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runBinary } from '../support/run-binary.js';

let refusing: RefusingAddress;
/** `host:port` of {@link refusing}. */
let dead: string;
let refused: string;

beforeAll(async () => {
  refusing = await refusingAddress();
  dead = refusing.text;
  refused = `${dead}: connection refused (is the server running and listening there?)\n`;
});

afterAll(() => refusing.release());

function spoken(stderr: string): string {
  return stderr
    .split('\n')
    .filter((line) => !line.startsWith('{"level"'))
    .join('\n');
}

describe.skipIf(!hasRealEtcd)('commands that query endpoints one by one', () => {
  let server: RealEtcd;

  beforeAll(async () => {
    server = await startRealEtcd();
  });

  afterAll(async () => {
    await server.stop();
  });

  const run = async (...argv: string[]) => {
    const both = `--endpoints=${server.endpoint},${dead}`;
    // The live endpoint must sync its disk within this time. The tests wait it out together.
    const flags = [both, '--command-timeout=4s'];
    const { stdout, stderr, exitCode } = await runBinary('etcdctl', [...flags, ...argv]);
    return { stdout: stdout.toString(), stderr: spoken(stderr), exitCode };
  };

  it.concurrent('report the health of all endpoints, including those that do not answer', async () => {
    const { stdout, stderr, exitCode } = await run('endpoint', 'health');
    expect(stdout).toMatch(
      /^127\.0\.0\.1:\d+ is healthy: successfully committed proposal: took = [\d.]+m?s\n$/,
    );
    expect(stderr).toBe(
      `${dead} is unhealthy: failed to commit proposal: context deadline exceeded\n${refused}Error: unhealthy cluster\n`,
    );
    expect(exitCode).toBe(1);
  });

  it.concurrent('print the status of the endpoints that answer, and then fail because of the unreachable endpoint', async () => {
    const { stdout, stderr, exitCode } = await run('endpoint', 'status');
    expect(stdout.split(', ')[0]).toBe(server.endpoint);
    expect(stdout.split('\n')).toHaveLength(2);
    expect(stderr).toBe(
      `Failed to get the status of endpoint ${dead} (context deadline exceeded)\n${refused}`,
    );
    expect(exitCode).toBe(1);
  });

  it.concurrent('print null if no endpoint answers', async () => {
    const argv = [`--endpoints=${dead}`, '--command-timeout=1s', 'endpoint', 'hashkv', '-wjson'];
    const { stdout, stderr, exitCode } = await runBinary('etcdctl', argv);
    expect(stdout.toString()).toBe('null\n');
    expect(spoken(stderr)).toBe(
      `Failed to get the hash of endpoint ${dead} (context deadline exceeded)\nError: context deadline exceeded\n${refused}`,
    );
    expect(exitCode).toBe(1);
  });

  it.concurrent('defragment one endpoint after another', async () => {
    const { stdout, stderr, exitCode } = await run('defrag');
    expect(stdout).toMatch(
      /^Finished defragmenting etcd member\[127\.0\.0\.1:\d+\]\. took [\d.]+m?s\n$/,
    );
    expect(stderr).toMatch(
      /^Failed to defragment etcd member\[127\.0\.0\.2:\d+\]\. took [\d.]+m?s\. \(context deadline exceeded\)\n/,
    );
    expect(exitCode).toBe(1);
  });

  it('query all members with --cluster, set by flag or variable', async () => {
    const argv = [`--endpoints=${server.endpoint}`, 'endpoint', 'status'];
    const url = `http://${server.endpoint}, `;
    const flagged = await runBinary('etcdctl', [...argv, '--cluster']);
    expect(flagged.stdout.toString().startsWith(url)).toBe(true);
    const environment = { ETCDCTL_CLUSTER: 'true' };
    const variable = await runBinary('etcdctl', argv, { environment });
    expect(variable.stdout.toString().startsWith(url)).toBe(true);
  });

  it('fail with --cluster if the members cannot be listed', async () => {
    const argv = [`--endpoints=${dead}`, '--command-timeout=1s', 'endpoint', '--cluster', 'health'];
    const { stderr, exitCode } = await runBinary('etcdctl', argv);
    expect(spoken(stderr)).toBe(
      `Error: failed to fetch endpoints from etcd cluster member list: context deadline exceeded\n${refused}`,
    );
    expect(exitCode).toBe(1);
  });

  it('reject an unknown consistency level for the member list', async () => {
    const { stderr, exitCode } = await run('member', 'list', '--consistency=x');
    expect(stderr).toBe('Error: unknown consistency flag "l"\n');
    expect(exitCode).toBe(4);
  });
});

describe('a flag and its variable together', () => {
  it('cause an error before the command does anything', async () => {
    const environment = { ETCDCTL_ENDPOINTS: dead };
    const argv = [`--endpoints=${dead}`, 'get', 'k'];
    const { stderr, exitCode } = await runBinary('etcdctl', argv, { environment });
    const lines = stderr.split('\n').filter(Boolean);
    expect(lines).toHaveLength(1);
    expect(JSON.parse(lines[0] ?? '')).toMatchObject({
      level: 'fatal',
      msg: 'conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))',
      'environment-variable': 'ETCDCTL_ENDPOINTS',
    });
    expect(exitCode).toBe(1);
  });
});
