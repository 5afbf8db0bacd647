import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import type { TlsConfig } from '../../../src/protocol/tls/server/tls-config.js';
import { MessageType } from '../../../src/raft/types.js';
import { TestAuthority } from '../../support/certificates.js';
import {
  connectMembers,
  messageOf,
  type PeerMember,
  startPeerMember,
  untilConnected,
} from '../../support/peer-member.js';
import { peerTls } from '../../support/peer-tls.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const running: PeerMember[] = [];

afterEach(async () => {
  await Promise.all(running.splice(0).map((member) => member.stop()));
});

async function startSecure(
  id: bigint,
  directory: string,
  settings: Partial<TlsConfig>,
): Promise<PeerMember> {
  const member = await startPeerMember({ id, ...(await peerTls(directory, settings)) });
  running.push(member);
  return member;
}

/** Sends a message in each direction, on streams. */
async function exchange(a: PeerMember, b: PeerMember): Promise<void> {
  a.transport.send([messageOf(MessageType.Heartbeat, a.id, b.id)]);
  b.transport.send([messageOf(MessageType.HeartbeatResp, b.id, a.id)]);
  await until('both messages have arrived', () =>
    [a, b].every(({ receiver }) => receiver.messages.length > 0),
  );
}

/** Sends a request to another member. Returns the error message, or `no failure`. */
async function dialFailure(from: PeerMember, to: Pick<PeerMember, 'url'>): Promise<string> {
  const url = to.url.startsWith('unixs:') ? to.url : `https://127.0.0.1:${new URL(to.url).port}`;
  return new Promise((resolve) => {
    const request = from.agents.request(url, {
      method: 'GET',
      path: '/raft/probing',
    });
    request.on('error', (error) => resolve(error.message));
    request.on('response', () => resolve('no failure'));
    request.end();
  });
}

function mutual(authority: TestAuthority, file: string, options = {}): Partial<TlsConfig> {
  const { certFile, keyFile } = authority.issue(file, options);
  return { certFile, keyFile, trustedCaFile: authority.caFile, clientCertAuth: true };
}

describe('connections to peers', () => {
  it('are mutually authenticated if the URL says https', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const a = await startSecure(1n, directory, mutual(authority, 'a'));
    const b = await startSecure(2n, directory, mutual(authority, 'b'));
    await connectMembers(a, b);
    await exchange(a, b);
  });

  it('use the separate client certificate, if there is one', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const dialing = authority.issue('dialing', { commonName: 'dialer' });
    const named = {
      clientCertFile: dialing.certFile,
      clientKeyFile: dialing.keyFile,
      allowedCommonNames: ['dialer', 'server'],
    };
    const settings = (file: string) => mutual(authority, file, { commonName: 'server' });
    const a = await startSecure(1n, directory, { ...settings('a'), ...named });
    const b = await startSecure(2n, directory, { ...settings('b'), ...named });
    await connectMembers(a, b);
    await exchange(a, b);
  });

  it('refuse a server whose certificate is from another CA or has a name that is not allowed', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const other = new TestAuthority(directory, 'other');
    const a = await startSecure(1n, directory, mutual(authority, 'a'));
    const b = await startSecure(2n, directory, mutual(other, 'b'));
    expect(await dialFailure(a, b)).toMatch(/signed by unknown authority/);
    const picky = await startSecure(3n, directory, {
      ...mutual(authority, 'c'),
      allowedCommonNames: ['somebody'],
    });
    expect(await dialFailure(picky, a)).toBe('client certificate authentication failed');
    const elsewhere = await startSecure(4n, directory, {
      ...mutual(authority, 'd', { names: ['example.com'] }),
    });
    expect(await dialFailure(a, elsewhere)).toMatch(/doesn't contain any IP SANs/);
  });

  it('use certificate files that were replaced since the start', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const settings = mutual(authority, 'a', { endsInMillis: -1000 });
    const a = await startSecure(1n, directory, settings);
    const b = await startSecure(2n, directory, mutual(authority, 'b'));
    expect(await dialFailure(b, a)).toMatch(/expired/);
    const renewed = authority.issue('renewed');
    writeFileSync(join(directory, 'a.pem'), renewed.certificate);
    writeFileSync(join(directory, 'a-key.pem'), renewed.key);
    await connectMembers(a, b);
    await exchange(a, b);
  });

  it('are not verified if the members generated their own certificates', async () => {
    const [one, two] = [await tempDir(), await tempDir()];
    const a = await startSecure(1n, one, { isAutomatic: true });
    const b = await startSecure(2n, two, { isAutomatic: true });
    await connectMembers(a, b);
    await exchange(a, b);
  });

  it.each([
    ['store', 'no failure'],
    ['localhost', 'no failure'],
    ['other', expect.stringContaining('certificate is valid for other, not store')],
  ])('check a certificate for %s against the name of a unix socket', async (name, outcome) => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const a = await startSecure(1n, directory, mutual(authority, 'a'));
    const { certificate, key } = authority.issue('b', { names: [name] });
    const server = createServer({ cert: certificate, key }, (_, response) => response.end());
    onTestFinished(() => void server.close());
    await once(server.listen(`${directory}/store:2380`), 'listening');
    expect(await dialFailure(a, { url: `unixs://${directory}/store:2380` })).toEqual(outcome);
  });

  it('can use unix sockets', async () => {
    const directory = await tempDir();
    const members: PeerMember[] = [];
    for (const id of [1n, 2n]) {
      const member = await startPeerMember({ id, url: `unix://${directory}/${id}.sock` });
      running.push(member);
      members.push(member);
    }
    const [a, b] = members;
    if (a === undefined || b === undefined) throw new Error('two members were started');
    await connectMembers(a, b);
    await untilConnected(a, b);
    await exchange(a, b);
  });
});
