import { chmodSync, copyFileSync, rmSync } from 'node:fs';
import { ExtendedKeyUsage } from '../../../src/protocol/tls/x509/certificate-builder.js';
import { type LeafOptions, TestAuthority } from '../../support/certificates.js';
import { stablePort } from '../../support/stable-port.js';
import { runAsNobody } from './data-outages.js';
import type { Machine } from './machine.js';
import type { Outage } from './outage.js';
import type { Site } from './site.js';

const EXPIRED = { endsInMillis: -3_600_000 };
const AUTHORITY = /authorit|issuer|\bCA\b/i;

/** Each member advertises an address of its own, as on separate machines. */
function ownAddress(machine: Machine): void {
  const url = `http://127.0.0.${2 + 'abc'.indexOf(machine.name)}:${machine.ports.peer}`;
  machine.set({ 'listen-peer-urls': url, 'initial-advertise-peer-urls': url });
}

const listensOnLocalhost = (names: string) => async (site: Site) => {
  const machines = [...names].map((name) => site.machine(name));
  await Promise.all(machines.map((machine) => machine.stop('SIGKILL')));
  for (const machine of machines) {
    machine.set({ 'listen-peer-urls': `http://127.0.0.1:${machine.ports.peer}` });
    machine.start();
  }
  for (const machine of machines) await untilListening(site, machine);
};

const hasCertificate = (options: LeafOptions, message: RegExp) => async (site: Site) => {
  await site.c.stop();
  site.certify(site.c, options);
  site.c.start();
  await untilAnyLogs(site, message);
};

function untilAnyLogs(site: Site, message: RegExp): Promise<void> {
  return site.eventually(`${message}`, () => site.machines.some(({ log }) => message.test(log)));
}

function untilListening(site: Site, machine: Machine): Promise<void> {
  return site.untilLogged(machine, /started remote peer|starting remote peer|started peer/);
}

/** Members do not reach or trust each other. */
export const PEER_OUTAGES: readonly Outage[] = [
  {
    name: 'all-listen-on-localhost',
    server: 5,
    style: 'variables',
    prepare: ownAddress,
    happen: listensOnLocalhost('abc'),
    askedOn: 'cba',
    cause: [/listen/i, /127\.0\.0\.1/],
  },
  {
    name: 'one-listens-on-localhost',
    server: 'ours',
    style: 'unit',
    prepare: ownAddress,
    async happen(site) {
      await site.c.stop();
      site.c.set({ 'listen-peer-urls': `http://127.0.0.1:${site.c.ports.peer}` });
      site.c.start();
      await site.untilLogged(site.c, /listening for (client|peer) traffic|serving peer/);
    },
    cause: [/listen/i, /127\.0\.0\.1/],
  },
  {
    name: 'new-address-without-member-update',
    server: 7,
    style: 'pod',
    async happen(site) {
      await site.c.stop();
      const url = `http://127.0.0.1:${await stablePort()}`;
      site.c.set({ 'listen-peer-urls': url, 'initial-advertise-peer-urls': url });
      site.c.start();
      await untilListening(site, site.c);
    },
    cause: [/peer.(URL|address)/i],
  },
  {
    name: 'one-member-turns-to-https',
    server: 5,
    style: 'yaml',
    async happen(site) {
      await site.c.stop();
      site.secure(site.c, 'peer-');
      const url = `https://127.0.0.1:${site.c.ports.peer}`;
      site.c.set({ 'listen-peer-urls': url, 'initial-advertise-peer-urls': url });
      site.c.start();
      await site.untilLogged(site.c, /does not look like a TLS handshake/);
    },
    cause: [/https|TLS/, /http\b|plain/],
  },
  {
    name: 'peer-certificate-expired',
    server: 7,
    style: 'pod',
    tls: 'peers',
    happen: hasCertificate(EXPIRED, /certificate has expired/),
    cause: [/expired/],
  },
  {
    name: 'all-certificates-expired',
    server: 5,
    style: 'pod',
    tls: 'all',
    async happen(site) {
      await Promise.all(site.machines.map((machine) => machine.stop('SIGKILL')));
      for (const machine of site.machines) {
        site.certify(machine, EXPIRED);
        machine.start();
      }
      await untilAnyLogs(site, /certificate has expired/);
    },
    askedOn: 'cba',
    cause: [/expired/],
  },
  {
    name: 'certificate-of-a-new-authority',
    server: 4,
    style: 'variables',
    tls: 'peers',
    async happen(site) {
      await site.c.stop();
      const other = new TestAuthority(site.root, 'second-ca');
      site.certify(site.c, {}, other);
      copyFileSync(other.caFile, site.c.path('pki/ca.crt'));
      site.c.start();
      await untilAnyLogs(site, /unknown authority/);
    },
    cause: [AUTHORITY],
  },
  {
    name: 'wrong-authority-trusted',
    server: 7,
    style: 'yaml',
    tls: 'peers',
    async happen(site) {
      await site.c.stop();
      copyFileSync(new TestAuthority(site.root, 'kubernetes').caFile, site.c.path('pki/ca.crt'));
      site.c.start();
      await site.untilLogged(site.c, /unknown authority/);
    },
    cause: [AUTHORITY],
  },
  {
    name: 'certificate-for-another-address',
    server: 7,
    style: 'unit',
    tls: 'peers',
    happen: hasCertificate({ names: ['127.0.0.9'] }, /valid for 127.0.0.9/),
    cause: [/certificate/, /127\.0\.0\.1/],
  },
  {
    name: 'certificate-only-for-servers',
    server: 5,
    style: 'pod',
    tls: 'peers',
    happen: hasCertificate({ extendedKeyUsage: [ExtendedKeyUsage.serverAuth] }, /key usage/),
    cause: [/client.?auth|usage|as a client|for servers/i],
  },
  {
    name: 'key-of-another-certificate',
    server: 'ours',
    style: 'pod',
    tls: 'peers',
    async happen(site) {
      await site.c.stop();
      copyFileSync(site.b.path('pki/member.key'), site.c.path('pki/member.key'));
      await site.failsToStart(site.c, /private key does not match/);
    },
    cause: [/key/, /match|belong/],
  },
  {
    name: 'certificate-file-gone',
    server: 4,
    style: 'yaml',
    tls: 'peers',
    async happen(site) {
      await site.c.stop();
      rmSync(site.c.path('pki/member.crt'));
      await site.failsToStart(site.c, /no such file/);
    },
    cause: [/member\.crt/],
    handwork: { when: /file|back/, take: (site) => site.certify(site.c) },
  },
  {
    name: 'key-only-for-root',
    server: 4,
    style: 'unit',
    tls: 'peers',
    needsRoot: true,
    prepare: runAsNobody,
    async happen(site) {
      await site.c.stop();
      rmSync(site.c.path('pki/member.key'));
      site.certify(site.c);
      chmodSync(site.c.path('pki/member.key'), 0o600);
      await site.failsToStart(site.c, /permission denied/);
    },
    cause: [/member\.key/, /nobody|read/],
  },
];
