import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { REAL_ENVIRONMENT, realRelease } from '../../support/real-programs.js';
import { type Machine, NOBODY } from './machine.js';
import type { Outage } from './outage.js';
import { initialCluster, type Site } from './site.js';

const LOST = /empty|lost|no data|gone/i;
const SMALL_QUOTA = { 'quota-backend-bytes': '2000000' };

export function runAsNobody(machine: Machine, site: Site): void {
  chmodSync(site.root, 0o755);
  chownSync(machine.home, NOBODY, NOBODY);
  machine.runsAsNobody = true;
}

const databaseOf = ({ dataDirectory }: Machine) => join(dataDirectory, 'member/snap/db');

const losesVolume = (settings: Record<string, string>, message: RegExp) => async (site: Site) => {
  await untilFollowing(site);
  await site.c.stop('SIGKILL');
  rmSync(site.c.dataDirectory, { recursive: true });
  site.c.set(settings);
  await site.failsToStart(site.c, message);
};

/** Makes `a` the leader, which then remembers how far the log of `c` has come. */
async function untilFollowing(site: Site): Promise<void> {
  const id = (await site.members()).find(({ name }) => name === 'a')?.ID ?? 0n;
  await site.eventually('a leads', async () => {
    for (const machine of site.machines) {
      await site.ask(machine, async ({ maintenance }) => {
        const { leader, header } = await maintenance.status();
        if (leader !== id && leader === header?.memberId) await maintenance.moveLeader(id);
      });
    }
    return (await site.ask(site.a, ({ maintenance }) => maintenance.status())).leader === id;
  });
  await site.untilAllServe();
}

/** Saves a snapshot of `a`, and restores it with etcd's own tools, as a cluster of one. */
async function restoreAlone(site: Site, machine: Machine, to: string): Promise<void> {
  const { etcdctl = '', filesProgram = '' } = realRelease(machine.server === 5 ? 5 : 7) ?? {};
  const file = join(site.root, 'backup.db');
  const options = { env: REAL_ENVIRONMENT };
  await execa(
    etcdctl,
    [`--endpoints=${site.endpointOf(site.a)}`, 'snapshot', 'save', file],
    options,
  );
  await machine.stop();
  rmSync(machine.dataDirectory, { recursive: true });
  const flags = [
    `--data-dir=${to}`,
    `--name=${machine.name}`,
    `--initial-cluster=${initialCluster([machine])}`,
    `--initial-advertise-peer-urls=${machine.get('initial-advertise-peer-urls')}`,
  ];
  await execa(filesProgram, ['snapshot', 'restore', file, ...flags], options);
  machine.start();
  await site.untilLogged(machine, /ready to serve client requests/);
}

async function fillQuota(site: Site): Promise<void> {
  const request = { key: Buffer.from('/large'), value: Buffer.alloc(200_000) };
  await site.eventually('the quota is full', () =>
    site.ask(site.a, async ({ kv }) => {
      const refusal = await kv.put(request).catch((error: Error) => error.message);
      return String(refusal).includes('space exceeded');
    }),
  );
}

/** Replaces a text in a file by one of the same length. */
function alter(path: string, from: string, to: string): void {
  writeFileSync(path, readFileSync(path, 'latin1').replaceAll(from, to), 'latin1');
}

/** A member's files are gone, old, damaged, in the wrong place or too large. */
export const DATA_OUTAGES: readonly Outage[] = [
  {
    name: 'volume-lost',
    server: 7,
    style: 'pod',
    happen: losesVolume({}, /already been bootstrapped/),
    cause: [LOST],
    remedy: 'replace',
  },
  {
    name: 'volume-lost-and-state-existing',
    server: 4,
    style: 'unit',
    happen: losesVolume({ 'initial-cluster-state': 'existing' }, /tocommit.*out of range/),
    cause: [/empty|lost|no data|gone|older|rolled back/i],
    remedy: 'replace',
  },
  {
    name: 'machine-rolled-back',
    server: 5,
    style: 'pod',
    needsLog: true,
    async happen(site) {
      const { c } = site;
      await untilFollowing(site);
      c.signal('SIGSTOP');
      execFileSync('cp', ['-a', c.dataDirectory, c.path('earlier')]);
      c.signal('SIGCONT');
      await site.write(10);
      await untilFollowing(site);
      await c.stop('SIGKILL');
      rmSync(c.dataDirectory, { recursive: true });
      renameSync(c.path('earlier'), c.dataDirectory);
      await site.failsToStart(c, /tocommit.*out of range/);
    },
    cause: [/older|rolled back|lost|earlier/i],
    remedy: 'replace',
  },
  {
    name: 'one-member-restored-alone',
    server: 5,
    style: 'variables',
    happen: (site) => restoreAlone(site, site.c, site.c.dataDirectory),
    cause: [/(another|other|different|own|two|2|separate) clusters?/i],
    remedy: 'replace',
  },
  {
    name: 'restored-directory-not-mounted',
    server: 7,
    style: 'pod',
    members: 'a',
    askedOn: 'a',
    happen: (site) => restoreAlone(site, site.a, site.a.path('from-backup')),
    words: (site, usual) => [site.a.path('from-backup'), ...usual],
    cause: [/from-backup/, /not use|another directory|unused|does not run/i],
  },
  {
    name: 'data-directory-misspelled',
    server: 5,
    style: 'yaml',
    async happen(site) {
      await site.c.stop();
      site.c.set({ 'data-dir': site.c.path('date') });
      await site.failsToStart(site.c, /already been bootstrapped/);
    },
    words: (site, usual) => [site.c.path('data'), ...usual],
    cause: [/\/date\b/, /\/data\b/],
  },
  {
    name: 'database-cut-short',
    server: 4,
    style: 'pod',
    async happen(site) {
      await site.c.stop();
      truncateSync(databaseOf(site.c), 8192);
      await site.failsToStart(site.c, /panic|fault|SIGBUS/);
    },
    cause: [/database|\bdb\b/],
    remedy: 'replace',
  },
  {
    name: 'log-damaged',
    server: 7,
    style: 'variables',
    async happen(site) {
      await site.c.stop();
      const log = join(site.c.dataDirectory, 'member/wal');
      const [first = ''] = readdirSync(log).filter((name) => name.endsWith('.wal'));
      alter(join(log, first), 'value-3-', 'VALUE-3-');
      await site.failsToStart(site.c, /crc mismatch/);
    },
    cause: [/log|wal/i, /damage|checksum|crc/i],
    remedy: 'replace',
  },
  {
    name: 'value-changed-on-disk',
    server: 5,
    style: 'unit',
    prepare: (machine) => machine.set({ 'experimental-corrupt-check-time': '2s' }),
    async happen(site) {
      await untilFollowing(site);
      await site.c.stop();
      alter(databaseOf(site.c), 'value-7-', 'VALUE-7-');
      site.c.start();
      await site.eventually('the alarm is raised', async () => {
        const { errors } = await site.ask(site.a, ({ maintenance }) => maintenance.status());
        return errors.join().includes('CORRUPT');
      });
    },
    cause: [/differ|CORRUPT/, /\bc\b/],
    remedy: 'replace',
  },
  {
    name: 'files-of-root',
    server: 4,
    style: 'unit',
    needsRoot: true,
    prepare: runAsNobody,
    async happen(site) {
      await site.c.stop();
      execFileSync('chown', ['-R', '0:0', site.c.dataDirectory]);
      await site.failsToStart(site.c, /error listing data dir/);
    },
    cause: [/own|belong|permission|may not|cannot (read|write)/i],
  },
  {
    name: 'quota-full',
    server: 'ours',
    style: 'pod',
    members: 'a',
    askedOn: 'a',
    prepare: (machine) => machine.set(SMALL_QUOTA),
    happen: fillQuota,
    cause: [/quota|full/],
  },
  {
    name: 'alarm-left-after-a-larger-quota',
    server: 4,
    style: 'variables',
    members: 'a',
    askedOn: 'a',
    prepare: (machine) => machine.set(SMALL_QUOTA),
    async happen(site) {
      await fillQuota(site);
      site.a.settings.delete('quota-backend-bytes');
      await site.a.restart();
      await site.untilLogged(site.a, /ready to serve client requests/);
    },
    cause: [/alarm/],
  },
];
