import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { startLoadBalancer } from '../../support/load-balancer.js';
import { listenOnLoopback } from '../../support/loopback.js';
import { realRelease } from '../../support/real-programs.js';
import { stablePort } from '../../support/stable-port.js';
import type { Machine, Server } from './machine.js';
import type { Incident } from './outage.js';
import type { Site } from './site.js';

/** The endpoint in front of a site's members. */
const fronts = new WeakMap<Site, string>();
const throughFront = (site: Site) => [`--endpoints=${fronts.get(site)}`];

const restartsInTurn = (names: string, server?: Server) => async (site: Site) => {
  for (const name of names) {
    const machine = site.machine(name);
    await machine.stop();
    machine.server = server ?? machine.server;
    machine.start();
    await site.untilAllServe();
  }
};

/** Puts a firewall before a peer port, which lets only etcd through and drops the rest. */
async function behindFirewall(machine: Machine, site: Site): Promise<void> {
  const firewall = createServer((incoming, response) => {
    const { method, url: path, headers } = incoming;
    if (!headers['user-agent']?.startsWith('Go-http-client')) return;
    const target = { host: '127.0.0.1', port: machine.ports.peer, agent: false };
    const forwarded = request({ ...target, method, path, headers }, (answer) => {
      response.writeHead(answer.statusCode ?? 0, answer.headers).flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    incoming.pipe(forwarded.on('error', () => response.destroy()));
  });
  const port = await listenOnLoopback(firewall);
  machine.set({ 'initial-advertise-peer-urls': `http://127.0.0.1:${port}` });
  site.onClose(() => firewall.close().closeAllConnections());
}

/** Events that look like outages, but after which the cluster is well. */
export const HARMLESS_EVENTS: readonly Incident[] = [
  { name: 'rolling-restart', server: 7, style: 'pod', tls: 'all', happen: restartsInTurn('abc') },
  { name: 'rolling-restart-of-ours', server: 'ours', style: 'yaml', happen: restartsInTurn('abc') },
  { name: 'rolling-upgrade', server: 4, style: 'variables', happen: restartsInTurn('abc', 5) },
  { name: 'rolling-upgrade-under-way', server: 4, style: 'pod', happen: restartsInTurn('c', 5) },
  {
    name: 'new-learner',
    server: 5,
    style: 'unit',
    members: 'ab',
    async happen(site) {
      const c = await site.add('c', true);
      c.start();
      await site.untilLogged(c, /ready to serve client requests/);
    },
  },
  {
    name: 'first-member-keeps-its-first-settings',
    server: 7,
    style: 'pod',
    members: 'a',
    askedOn: 'a',
    async happen(site) {
      (await site.add('b')).start();
      await site.untilAllServe();
      await restartsInTurn('a')(site);
    },
  },
  {
    name: 'one-change-of-leader',
    server: 5,
    style: 'yaml',
    async happen(site) {
      const { leader } = await site.ask(site.a, ({ maintenance }) => maintenance.status());
      const name = (await site.members()).find(({ ID }) => ID === leader)?.name ?? '';
      await restartsInTurn(name)(site);
    },
  },
  {
    name: 'mended-failure-still-in-the-log',
    server: 5,
    style: 'unit',
    async happen(site) {
      await site.c.stop();
      await site.occupy(site.c.ports.peer);
      await site.failsToStart(site.c, /address already in use/);
      await site.vacate();
      await restartsInTurn('c')(site);
    },
  },
  {
    name: 'load-balancer',
    server: 7,
    style: 'pod',
    async happen(site) {
      const balancer = await startLoadBalancer(site.endpoints.map((url) => new URL(url).host));
      site.onClose(() => balancer.close());
      fronts.set(site, balancer.endpoint);
    },
    words: throughFront,
  },
  {
    name: 'grpc-proxy',
    server: 5,
    style: 'pod',
    async happen(site) {
      const port = await stablePort();
      const flags = [`--endpoints=${site.endpoints}`, `--listen-addr=127.0.0.1:${port}`];
      const argv = ['grpc-proxy', 'start', ...flags, `--advertise-client-url=127.0.0.1:${port}`];
      const proxy = spawn(realRelease(5)?.etcd ?? '', argv, { cwd: site.root, stdio: 'ignore' });
      const exit = once(proxy, 'exit');
      site.onClose(() => proxy.kill('SIGKILL') && exit);
      await site.eventually('the proxy listens', async () =>
        fetch(`http://127.0.0.1:${port}/health`).then(({ ok }) => ok),
      );
      fronts.set(site, `127.0.0.1:${port}`);
    },
    words: throughFront,
  },
  {
    name: 'peer-ports-behind-a-firewall',
    server: 7,
    style: 'pod',
    prepare: behindFirewall,
    happen: (site) => site.untilAllServe(),
    words: (site) => [`--endpoints=${site.endpoints}`],
  },
];
