import { appendFile, truncate } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { cluster, server, silentServer } from './facts.js';
import { logsIn, zap } from './server-logs.js';
import { FORMS, stoppedMember } from './stopped-member.js';

const read = (...lines: string[]) => logsIn(lines.join('\n')).flatMap(({ events }) => events);
const kinds = (...lines: string[]) => read(...lines).map(({ kind }) => kind);

const ERROR = 'member 1a2b has already been bootstrapped';
const FAILED = zap('fatal', 'discovery failed', { error: ERROR });
const STARTED = zap('info', 'Running: ', { args: ['etcd'] });

describe('a server log', () => {
  it.each([
    ['etcd', FAILED],
    ['etcd 3.4', `2026-01-01 00:00:00.000000 C | etcdmain: ${ERROR}`],
    ['the console format', `2026-01-01T00:00:00Z\tfatal\tetcd.go:1\tfailed\t{"error": "${ERROR}"}`],
    ['journalctl', `Jan 01 00:00:00 node etcd[7]: ${FAILED}`],
    ['journalctl -o json', JSON.stringify({ _PID: '7', MESSAGE: FAILED })],
    ['containerd', `2026-01-01T00:00:00.0Z stderr F ${FAILED}`],
    ['Docker', JSON.stringify({ log: `${FAILED}\n`, stream: 'stderr' })],
    ['Docker Compose', `\x1b[36metcd-1  |\x1b[0m ${FAILED}\r`],
    ['a pager that cuts lines', FAILED.slice(0, -2)],
  ])('is read as %s writes it', (_, line) => {
    expect(read(line)).toMatchObject([
      { kind: 'bootstrapped', text: expect.stringContaining(ERROR) },
    ]);
  });

  it('has the trouble of the last run that had any, unless the member has served since', () => {
    expect(kinds(FAILED, STARTED)).toEqual(['bootstrapped']);
    expect(kinds(FAILED, STARTED, 'panic: never seen')).toEqual(['fatal']);
    expect(kinds(FAILED, STARTED, zap('info', 'ready to serve client requests'))).toEqual([]);
  });

  it("does not take a client's key for a message", () => {
    const slow = `2026-01-01 00:00:00 W | etcdserver: request "key:\\"${ERROR}\\"" took too long`;
    expect(kinds(slow, zap('warn', 'apply request took too long', { request: ERROR }))).toEqual([]);
  });
});

describe('a line of a log', () => {
  const logs = logsIn(FAILED.replace('1a2b', 'a3'));

  it('names the cause for the one member that is down', () => {
    const facts = cluster([server(1), server(2), silentServer(3)], { logs, clusterId: 'c1' });
    const [verdict, ...more] = diagnose(facts);
    expect([verdict?.id, verdict?.members, more]).toEqual(['data-emptied', ['m3'], []]);
  });

  it('is overruled by members that serve', () => {
    const servers = [server(1), server(2), server(3)];
    expect(diagnose(cluster(servers, { logs }))).toEqual([]);
    expect(diagnose(cluster(servers, { logs: logsIn('panic: page 7 already freed') }))).toEqual([]);
  });

  it('is overruled by settings that no longer have the flag, and by a port that is free', async () => {
    const { flags, peer, write, doctor } = await stoppedMember();
    const settings = `--settings=${await write('etcd.yaml', FORMS.manifest(flags))}`;
    for (const [line, id] of [
      ['flag provided but not defined: -enable-v2', 'flag-unknown'],
      [`listen tcp ${peer.slice(7)}: bind: address already in use`, 'port-in-use'],
    ]) {
      expect((await doctor(['--log=-'], line)).first?.id).toBe(id);
      expect((await doctor(['--log=-', settings], line)).first?.id).toBe('no-answer');
    }
  });

  it('that no rule knows is a finding, without its secrets or control characters', async () => {
    const { flags, write, doctor, run } = await stoppedMember();
    const file = await write('etcd', FORMS.variables({ ...flags, 'discovery-token': 'hunter-1' }));
    const error = 'odd \u009b hunter-1 at https://u:hunter-2@h, password=hunter-3 key:"hunter-4"';
    const lines = [
      zap('info', 'Running: ', { args: ['--discovery-password=hunter-5'] }),
      zap('fatal', 'new trouble', { error, token: 'hunter-6' }),
    ].join('\n');
    const { verdicts, all } = await doctor(['--log=-', `--settings=${file}`], lines);
    expect(verdicts).not.toEqual([]);
    expect(all).toContain('new trouble: odd');
    expect(all).not.toContain('hunter');
    const { stdout } = await run(['--log=-'], lines);
    expect(stdout).toMatch(/^1\. .* an error that the doctor does not know/);
    expect(stdout).not.toContain('\u009b');
  });

  it.each([
    ['etcd.service: Failed at step EXEC spawning /bin/etcd: No such file', 'its binary is missing'],
    [zap('info', 'received signal; shutting down'), 'was stopped by a signal'],
  ])('says why a lone member is gone: %s', async (line, title) => {
    const { doctor } = await stoppedMember();
    expect((await doctor(['--log=-'], line)).first?.title).toContain(title);
  });

  it('is found at the end of a file of 64 MB without line ends', async () => {
    const { write, doctor } = await stoppedMember();
    const file = await write('log', '');
    await truncate(file, 2 ** 26);
    expect((await doctor([`--log=${file}`])).omissions).toEqual([
      `${file}: it has no etcd log lines`,
    ]);
    await appendFile(file, FAILED);
    expect((await doctor([`--log=${file}`])).first?.id).toBe('data-emptied');
  });
});
