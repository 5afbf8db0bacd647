import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type SecureContext } from 'node:tls';
import type { Visit, Visits } from './visits.js';

/** The start of a TLS record that never ends. */
const HALF_HELLO = Buffer.from([0x16, 3, 1, 2, 0, 1]);
/** The preface, and an empty SETTINGS frame. */
const HTTP2_START = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0';

/** The visits that end before a call. */
export const HANDSHAKES: Visits = {
  'accepted certificate': (visit) => shakeHands(visit, visit.identity.context, 'accepted'),
  'untrusted certificate': (visit) => shakeHands(visit, visit.site.pki.stranger.context, 'refused'),
  'no certificate': (visit) => shakeHands(visit, visit.site.pki.anonymous, 'refused'),
  'check of a load balancer': async (visit) => void (await dial(visit)).destroy(),
  async 'cut in the handshake'(visit) {
    const socket = await dial(visit);
    await new Promise((resolve) => socket.write(HALF_HELLO, resolve));
    socket.resetAndDestroy();
  },
};

async function dial({ endpoint, signal, onConnected }: Visit): Promise<Socket> {
  const [host, port] = endpoint.split(':');
  const socket = connect({ host, port: Number(port), signal });
  await once(socket, 'connect');
  onConnected();
  return socket;
}

/** With TLS 1.3, a client learns of a refusal only after its own side of the handshake. */
async function shakeHands(
  visit: Visit,
  secureContext: SecureContext,
  expected: 'accepted' | 'refused',
): Promise<void> {
  const options = { secureContext, ALPNProtocols: ['h2'], rejectUnauthorized: false };
  const socket = connectTls({ ...options, socket: await dial(visit) });
  try {
    await once(socket, 'secureConnect');
    const outcome = await new Promise((resolve) => {
      socket.on('data', () => resolve('accepted'));
      socket.on('error', () => resolve('refused')).on('close', () => resolve('refused'));
      socket.write(HTTP2_START);
    });
    visit.signal.throwIfAborted();
    if (outcome !== expected) throw new Error(`the connection was ${outcome}`);
  } finally {
    socket.destroy();
  }
}
