import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  connectionOwner,
  isFromElsewhere,
} from '../../../../src/base/platform/network/connection-owner.js';

describe.skipIf(process.platform !== 'linux')('the owner of a connection', () => {
  it("is unknown once it has closed its socket, which Linux then lists as root's", async () => {
    const server = createServer({ pauseOnConnect: true });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
    onTestFinished(() => {
      for (const socket of [client, accepted]) socket.destroy();
      server.close();
    });
    expect(await connectionOwner(accepted)).toEqual({ uid: process.geteuid?.(), isOwn: true });
    await once(client.destroy(), 'close');
    expect(await connectionOwner(accepted)).toBeUndefined();
  });
});

describe('a connection from elsewhere', () => {
  // The addresses are those for documentation. Nothing connects to them.
  it.each([
    ['203.0.113.1', '203.0.113.2', true],
    ['::ffff:203.0.113.1', '::ffff:203.0.113.2', true],
    ['2001:db8::1', '2001:db8::2', true],
    ['203.0.113.1', '203.0.113.1', false],
    ['203.0.113.1', '127.0.0.2', false],
    ['::ffff:127.0.0.1', '::ffff:203.0.113.2', false],
    ['::1', '2001:db8::2', false],
    ['203.0.113.1', undefined, false],
  ])('to %s from %s: %s', (localAddress, remoteAddress, expected) => {
    expect(isFromElsewhere({ localAddress, remoteAddress } as Socket)).toBe(expected);
  });
});
