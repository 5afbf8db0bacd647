import { writeFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { describeReleases } from '../../support/describe-releases.js';
import { freePort, listenOnLoopback } from '../../support/loopback.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const PASSWORD = 'password-of-prod';
const ROOT = `--user=root:${PASSWORD}`;

type Variables = Record<string, string>;

/** A user with an empty home directory and these contexts. */
async function userWith(...contexts: string[]) {
  const HOME = await tempDir();
  const run = async (line: string, variables: Variables = {}, stdin = '') => {
    const flags = /^(context|__complete)/.test(line) ? [] : PATIENT_FLAGS;
    const options = { environment: { HOME, ...variables }, stdin };
    const result = await runLine('etcdkit', [...line.split(' '), ...flags], options);
    return { code: result.exitCode, stdout: `${result.stdout}`, stderr: `${result.stderr}` };
  };
  const succeeds = async (line: string, variables: Variables = {}, stdin = '') => {
    const { code, stdout, stderr } = await run(line, variables, stdin);
    expect(code, `${line}: ${stderr}`).toBe(0);
    return stdout;
  };
  for (const context of contexts) await succeeds(`context set ${context}`);
  return { HOME, run, succeeds };
}

/** Another address of a server, which records what clients send. */
async function tapOf({ ports }: RealEtcd) {
  const sockets = new Set<Socket>();
  const received: Buffer[] = [];
  const server = createServer((client) => {
    const upstream = connect(ports.client, '127.0.0.1');
    for (const socket of [client, upstream]) sockets.add(socket.on('error', () => {}));
    client.on('data', (chunk: Buffer) => received.push(chunk));
    client.pipe(upstream).pipe(client);
  });
  return {
    endpoint: `127.0.0.1:${await listenOnLoopback(server)}`,
    /** Returns what has arrived since the last call. */
    take: () => Buffer.concat(received.splice(0)).toString('latin1'),
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
type Tap = Awaited<ReturnType<typeof tapOf>>;

function requireLogin(etcd: RealEtcd, password: string): void {
  const lines = ['put /a 1', `user add root:${password}`, 'user grant-role root root'];
  for (const line of [...lines, 'auth enable']) etcd.ctl(line.split(' '));
}

/** Returns the words of the command that an error suggests. */
const suggested = (stderr: string): string => /^ {2}etcdkit (.*)/m.exec(stderr)?.[1] ?? '';

describeReleases('a login', ['main'], (release) => {
  let prod: RealEtcd;
  let other: RealEtcd;
  let guarded: RealEtcd;
  let toOther: Tap;
  let toProd: Tap;
  beforeAll(async () => {
    const start = () => startRealEtcd({ release, flags: ['--unsafe-no-fsync'] });
    [prod, other, guarded] = await Promise.all([start(), start(), start()]);
    requireLogin(prod, PASSWORD);
    requireLogin(guarded, 'its-own');
    other.ctl(['put', '/a', '1']);
    [toOther, toProd] = await Promise.all([tapOf(other), tapOf(prod)]);
  });
  beforeEach(() => void [toOther.take(), toProd.take()]);
  afterAll(async () => {
    toOther.close();
    toProd.close();
    await Promise.all([prod.stop(), other.stop(), guarded.stop()]);
  });
  const admin = () => userWith(`prod --endpoints=${prod.endpoint} ${ROOT}`);

  it('of a context goes to no other address, in any command', async () => {
    const { HOME, run, succeeds } = await admin();
    await succeeds(`backup run --context=prod --to=${HOME}/store`);
    const to = toOther.endpoint;
    for (const line of [
      `cp /a /copy --to=${to}`,
      `cp /a /back --from=${to}`,
      `mv /back /moved --to=${to}`,
      `diff ${to}`,
      `get /a --from=${to}`,
      `get /a --from=${to} --since=1h`,
      `ls --from=${to}`,
      `history /a --from=${to}`,
      `holders / --from=${to}`,
      `member list --from=${to}`,
      `undelete /a --to=${to} --dry-run`,
      `make-mirror ${to} --once --prefix=/a --dest-prefix=/mirror`,
      `wal replay ${prod.dataDir} --to=${to} --dry-run`,
      `backup restore /a --prefix --from=${HOME}/store --to=${to} --dry-run`,
      `doctor ${to}`,
      `get /a --endpoints=${to}`,
      `get /a --endpoints=${prod.endpoint},${to}`,
    ]) {
      const { stderr } = await run(`${line} --context=prod`);
      const sent = toOther.take();
      expect.soft(sent, `${line}: ${stderr}`).not.toBe('');
      expect.soft(sent.includes(PASSWORD), line).toBe(false);
    }
    expect(`${other.ctl(['get', '/moved', '--print-value-only'])}`).toBe('1\n');
    expect(await succeeds(`__complete get --context=prod --endpoints=${to} /mov`)).toMatch(
      '/moved',
    );
    await succeeds('batch --context=prod', {}, `get /a --endpoints=${to}\n`);
    expect(toOther.take()).not.toContain(PASSWORD);
  });

  it('of flags or variables stays with the cluster that is named along with it', async () => {
    const { succeeds } = await userWith(`other --endpoints=${toOther.endpoint}`);
    const own = `--endpoints=${prod.endpoint}`;
    const variables = { ETCDCTL_ENDPOINTS: prod.endpoint, ETCDCTL_USER: `root:${PASSWORD}` };
    await succeeds(`cp /a /one --to=${toOther.endpoint} ${own} ${ROOT}`);
    await succeeds(`cp /a /two --to=${toOther.endpoint}`, variables);
    await succeeds('cp /a /three --to=context:other', variables);
    await succeeds(`get /a --from=${toOther.endpoint} ${own} --auth-jwt-token=${PASSWORD}`);
    const lines = `get /a\nget /a --endpoints=${toOther.endpoint}\nget /a --endpoints=context:other\n`;
    await succeeds(`batch ${own} ${ROOT}`, {}, lines);
    expect(toOther.take()).not.toContain(PASSWORD);
  });

  it('of variables goes to no context', async () => {
    const { run, succeeds } = await userWith(
      `other --endpoints=${toOther.endpoint}`,
      `named --endpoints=${toOther.endpoint} --user=root`,
      `guarded --endpoints=${guarded.endpoint}`,
    );
    const ETCDCTL_USER = `root:${PASSWORD}`;
    await succeeds('get /a --context=other', { ETCDCTL_USER });
    await succeeds('get /a --endpoints=context:other', { ETCDCTL_USER });
    await succeeds('get /a --context=other', { ETCDCTL_AUTH_JWT_TOKEN: PASSWORD });
    await succeeds('get /a --context=named', { ETCDCTL_PASSWORD: PASSWORD }, 'typed\n');
    await succeeds('__complete get --context=other /', { ETCDCTL_USER });
    const both = { ETCDCTL_USER, ETCDCTL_ENDPOINTS: prod.endpoint };
    expect((await run('get /a --context=other', both)).code).toBe(128);
    expect(toOther.take()).not.toContain(PASSWORD);

    const { stderr } = await run('get /a --context=guarded', { ETCDCTL_USER });
    expect(stderr).toContain('a context takes no login from ETCDCTL_USER');
    await succeeds(suggested(stderr).replace('USER:PASSWORD', 'root:its-own'));
    await succeeds('get /a --context=guarded', { ETCDCTL_USER });
  });

  it("does not go to an address that merely answers with the cluster's id", async () => {
    const { run, succeeds } = await admin();
    const variables = { ETCDCTL_ENDPOINTS: toProd.endpoint };
    await succeeds('get /a --context=prod', variables);
    // With a second endpoint, the context's address for that member must be found.
    await succeeds(`context set prod --endpoints=${prod.endpoint},localhost:${prod.ports.client}`);
    await succeeds('endpoint status --context=prod', variables);
    const { code, stderr } = await run(`get /a --context=prod --endpoints=${toProd.endpoint}`);
    expect([code, stderr]).toEqual([1, expect.stringContaining('give --user')]);
    expect(toProd.take()).not.toContain(PASSWORD);
    await succeeds(`get /a --context=prod --endpoints=${toProd.endpoint} ${ROOT}`);
    expect(toProd.take()).toContain(PASSWORD);
  });

  it('does not go to a listed address at which another cluster answers', async () => {
    const flags = [`--advertise-client-urls=http://${toOther.endpoint}`];
    const moved = await startRealEtcd({ release, flags });
    onTestFinished(() => moved.stop());
    requireLogin(moved, PASSWORD);
    const { run } = await userWith(`moved --endpoints=${moved.endpoint} ${ROOT}`);
    for (const line of ['endpoint status --cluster', 'doctor', `ls --from=${toOther.endpoint}`])
      await run(`${line} --context=moved`);
    const sent = toOther.take();
    expect([sent === '', sent.includes(PASSWORD)]).toEqual([false, false]);
  });

  it('still goes where it was meant to go', async () => {
    const { succeeds } = await userWith(
      `prod --endpoints=${prod.endpoint} ${ROOT}`,
      `bare --endpoints=${prod.endpoint}`,
    );
    const ETCDCTL_USER = `root:${PASSWORD}`;
    await succeeds(`cp /a /same --context=prod --to=http://${prod.endpoint}`);
    await succeeds(`get /a --context=prod --endpoints=${prod.endpoint}`);
    await succeeds('get /a --context=prod', { ETCDCTL_USER: 'root:of-another-cluster' });
    await succeeds(`get /a --context=bare ${ROOT}`);
    await succeeds('get /a --context=bare --user=root', {}, `${PASSWORD}\n`);
    await succeeds('get /a --context=bare --user=root', { ETCDCTL_PASSWORD: PASSWORD });
    await succeeds('get /a --context=bare', { ETCDCTL_USER, ETCDCTL_ENDPOINTS: prod.endpoint });
    await succeeds('get /a', { ETCDCTL_USER, ETCDCTL_ENDPOINTS: 'context:bare' });
    await succeeds(`get /a --from=${prod.endpoint} ${ROOT}`);
    await succeeds(`get /a --from=${prod.endpoint}`, { ETCDCTL_USER });
    await succeeds(`get /a --from=${prod.endpoint} ${ROOT}`, { ETCDCTL_ENDPOINTS: other.endpoint });
  });

  it('of variables is replaced by following the advice', async () => {
    const { run, succeeds } = await userWith(`named --endpoints=${prod.endpoint} --user=root`);
    const ETCDCTL_PASSWORD = PASSWORD;
    const lone = await run('get /a --context=named', { ETCDCTL_PASSWORD });
    expect(lone.stderr).toContain('add --user, for whom that password then counts');
    await succeeds('get /a --context=named --user=root', { ETCDCTL_PASSWORD });
    const both = await run('get /a --context=named', { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD });
    expect(both.stderr).toContain('ETCDCTL_PASSWORD; give --user');
    await succeeds(suggested(both.stderr).replace('USER:PASSWORD', `root:${PASSWORD}`));
    await succeeds('get /a --context=named', { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD });
  });

  it("reaches a member by doctor's advice, when the context's endpoint is down", async () => {
    const down = `127.0.0.1:${await freePort()}`;
    const { run } = await userWith(`lost --endpoints=${down} ${ROOT}`);
    const first = await run(`doctor ${prod.endpoint} --context=lost`);
    const advice = /Log in as root.*\n +etcdkit (.*)/.exec(first.stdout)?.[1];
    const second = await run(`${advice}`, { ETCDCTL_PASSWORD: PASSWORD });
    expect(second.stdout, second.stderr).toMatch(/ok +quorum/);
  });

  it('is asked for, if the second cluster needs one', async () => {
    const { HOME, run, succeeds } = await admin();
    await succeeds(`backup run --context=prod --to=${HOME}/store`);
    let advice = '';
    for (const line of [
      `diff ${guarded.endpoint}`,
      `get /a --from=${guarded.endpoint}`,
      `backup restore /a --prefix --from=${HOME}/store --to=${guarded.endpoint} --yes`,
      `wal replay ${prod.dataDir} --to=${guarded.endpoint}`,
      `cp /a /b --to=${guarded.endpoint}`,
    ]) {
      const { code, stderr } = await run(`${line} --context=prod`);
      advice = suggested(stderr);
      expect
        .soft([code > 0, advice], stderr)
        .toEqual([true, expect.stringMatching(/^context set/)]);
    }
    await succeeds(advice.replace('NAME', 'second').replace('USER:PASSWORD', 'root:its-own'));
    await succeeds('cp /a /b --context=prod --to=context:second');
  });

  it('of one line of a batch is not used for a line with a wrong password', async () => {
    const { run } = await userWith();
    const lines = `get /a ${ROOT}\nget /a --user=root:wrong\n`;
    const { stderr } = await run(`batch --endpoints=${prod.endpoint}`, {}, lines);
    expect(stderr).toContain('the command in line 2 failed');
  });

  it('with a certificate is presented only to its own cluster', async () => {
    const authority = new TestAuthority(await tempDir());
    const { certFile, keyFile } = authority.issue('both', { commonName: 'root' });
    const start = async () => {
      const ports = { client: await freePort(), peer: await freePort() };
      const url = `https://127.0.0.1:${await freePort()}`;
      const flags = [
        `--listen-client-urls=http://127.0.0.1:${ports.client},${url}`,
        `--advertise-client-urls=${url}`,
        ...[`--cert-file=${certFile}`, `--key-file=${keyFile}`, '--client-cert-auth'],
        `--trusted-ca-file=${authority.caFile}`,
      ];
      const etcd = await startRealEtcd({ release, ports, flags });
      onTestFinished(() => etcd.stop());
      return url;
    };
    const [first, second] = await Promise.all([start(), start()]);
    const trust = `--cacert=${authority.caFile}`;
    const { HOME, succeeds } = await userWith(
      `first --endpoints=${first} ${trust} --cert=${certFile} --key=${keyFile}`,
      `second --endpoints=${second} ${trust}`,
    );
    await succeeds(`get /a --context=first --from=${first}`);
    await succeeds(`get /a --from=${second} ${trust} --cert=${certFile} --key=${keyFile}`);
    const pod = join(HOME, 'etcd.yaml');
    const command = [
      'kube-apiserver',
      `--etcd-servers=${first}`,
      `--etcd-cafile=${authority.caFile}`,
    ];
    command.push(`--etcd-certfile=${certFile}`, `--etcd-keyfile=${keyFile}`);
    await writeFile(pod, JSON.stringify({ kind: 'Pod', spec: { containers: [{ command }] } }));
    // Both clusters would accept the certificate, so a refusal shows that it was not presented.
    const refused = async (line: string, variables: Variables = {}) => {
      const argv = [...line.split(' '), '--command-timeout=2s'];
      const result = await runLine('etcdkit', argv, { environment: { HOME, ...variables } });
      expect.soft(result.exitCode, line).toBeGreaterThan(0);
      return `${result.stderr}`;
    };
    const errors = await Promise.all([
      refused(`get /a --context=first --from=${second}`),
      refused(`get /a --static-pod=${pod} --from=${second}`),
      refused(`get /a --context=first --endpoints=${second}`),
      refused('get /a --context=second', { ETCDCTL_CERT: certFile, ETCDCTL_KEY: keyFile }),
      refused('get /a --context=first', { ETCDCTL_ENDPOINTS: second }),
    ]);
    expect(errors.pop()).toContain('cannot tell whether');
    for (const error of errors) expect.soft(error).toContain('--cert and --key');
  });
});

describeReleases('the members that a cluster lists', ['main', 4], (release) => {
  it('get its login', async () => {
    const cluster = await startRealCluster(2, { release, flags: ['--unsafe-no-fsync'] });
    onTestFinished(() => cluster.stop());
    const [first, second] = cluster.members as [RealEtcd, RealEtcd];
    requireLogin(first, PASSWORD);
    const { succeeds } = await userWith(
      `prod --endpoints=${first.endpoint} ${ROOT}`,
      `named --endpoints=${first.endpoint} --user=root`,
    );
    await succeeds('endpoint hashkv --cluster --context=prod');
    await succeeds(`get /a --context=prod --endpoints=${second.endpoint}`);
    await succeeds(`get /a --context=named --endpoints=${second.endpoint}`, {}, `${PASSWORD}\n`);
    await succeeds('get /a --context=prod', { ETCDCTL_ENDPOINTS: second.endpoint });
    await succeeds(`get /a --context=prod --from=${second.endpoint}`);
    const line = `get /a --endpoints=${second.endpoint}\n`;
    await succeeds(`batch --endpoints=${first.endpoint} ${ROOT}`, {}, line);
  });
});
