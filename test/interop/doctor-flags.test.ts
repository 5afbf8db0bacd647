import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { SETTING_KNOWLEDGE } from '../../src/server/config/check-settings.js';
import { fileKeys } from '../../src/server/config/config-file-keys.js';
import { SERVER_FLAGS } from '../../src/server/config/flag-table.js';
import { RETIRED_FLAGS } from '../../src/server/config/retired-flags.js';
import {
  checkSettings,
  readSettings,
} from '../../src/tools/doctor/collect/settings/read-settings.js';
import { REAL_ENVIRONMENT, realRelease } from '../support/real-programs.js';
import { FORMS, stoppedMember } from '../tools/doctor/stopped-member.js';

const NAMES = Object.keys({ ...SERVER_FLAGS, ...RETIRED_FLAGS });

/** Each is added to valid settings. */
const TRIED = [
  'feature-gates=InitialCorruptCheck=true experimental-initial-corrupt-check=true',
  'feature-gates=CompactHashCheck=true experimental-initial-corrupt-check=true',
  'feature-gates=FastLeaseKeepAlive=true',
  'feature-gates=Unknown=true',
  'watch-progress-notify-interval=5s experimental-watch-progress-notify-interval=5s',
  'warning-unary-request-duration=1s experimental-warning-unary-request-duration=1s',
  'experimental-enable-lease-checkpoint-persist=true',
  'experimental-compact-hash-check-time=0s',
  'v2-deprecation=not-yet',
  'v2-deprecation=soon',
  'v2-deprecation=write-only enable-v2=true',
  'logger=capnslog',
  'log-level=verbose',
  'log-level=warning',
  'log-format=text',
  'proxy=no',
  'proxy-dial-timeout=1s',
  'discovery-fallback=proxy',
  'auto-compaction-mode=',
  'auto-compaction-retention=1d',
  'auto-compaction-mode=revision auto-compaction-retention=1h',
  'quota-backend-bytes=8GB',
  'heartbeat-interval=500',
  'initial-cluster-state=old',
  'metrics=all',
  'tls-min-version=TLS1.1',
  'cipher-suites=TLS_UNKNOWN',
  'auth-token=unknown',
  'bcrypt-cost=99',
  'backend-bbolt-freelist-type=tree',
];

/** Whether etcd gets as far as answering at its client URL. */
async function starts(etcd: string, argv: readonly string[], client: string): Promise<boolean> {
  const child = spawn(etcd, argv, { env: REAL_ENVIRONMENT, stdio: 'ignore' });
  const closed = once(child, 'close');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await closed;
  });
  while (child.exitCode === null) {
    const answer = await fetch(`${client}/version`).then(
      (response) => response.text(),
      () => '',
    );
    if (answer.includes('etcdserver')) return true;
    await sleep(50);
  }
  return false;
}

for (const minor of [7, 6, 5, 4] as const) {
  const { etcd = '', version = '' } = realRelease(minor) ?? {};
  const has = (name: string) => SETTING_KNOWLEDGE.hasFlag(name, version);

  describe.skipIf(etcd === '')(`etcd 3.${minor}`, () => {
    it('has exactly the flags that the doctor says it has', () => {
      // The last flag keeps etcd from starting if it knows the first.
      const isKnown = (name: string) =>
        !spawnSync(etcd, [`--${name}=1`, '--no-such-flag'], { encoding: 'utf8' }).stderr.includes(
          `not defined: -${name}\n`,
        );
      const help = spawnSync(etcd, ['--help'], { encoding: 'utf8' }).stdout;
      const listed = new Set(help.match(/(?<=^ +--)[\w-]+/gm));
      expect(listed).toContain('data-dir');
      // To save starts, skip the flags that both its help and the doctor list.
      const asked = [...new Set([...NAMES, ...listed])].filter(
        (name) => !(has(name) && listed.has(name)),
      );
      expect(asked.filter(has)).toEqual(asked.filter(isKnown));
    });

    it('refuses the same types in a configuration file as the doctor says', async () => {
      const { write } = await stoppedMember();
      const differing: string[] = [];
      for (const { path } of fileKeys({ ...SERVER_FLAGS, ...RETIRED_FLAGS })) {
        if (path === 'election-timeout') continue;
        // No setting takes a fraction. The timeout ends a start that gets past the types.
        const text = `election-timeout: 1\n${path.replace('.', ':\n  ')}: 1.5\n`;
        const argv = [`--config-file=${await write('etcd.yaml', text)}`];
        const { stderr } = spawnSync(etcd, argv, { encoding: 'utf8', env: REAL_ENVIRONMENT });
        const refusal = SETTING_KNOWLEDGE.refusalOfFile(Buffer.from(text), version);
        const isRefused = stderr.includes('cannot unmarshal');
        if (refusal?.text.includes('cannot unmarshal') !== isRefused)
          differing.push(`${path}: ${isRefused}`);
      }
      expect(differing).toEqual([]);
    });

    const rows = TRIED.filter((row) =>
      row.split(' ').every((each) => has(each.replace(/=.*/, ''))),
    );
    it.each(rows)('and the doctor agree on %s', async (row) => {
      const { flags, write, client } = await stoppedMember();
      const all = {
        ...flags,
        // A lone member serves after one election.
        'heartbeat-interval': '10',
        'election-timeout': '100',
        ...Object.fromEntries(row.split(' ').map((each) => each.split(/=(.*)/))),
      };
      const file = await write('etcd.yaml', FORMS.manifest(all));
      const refusals = (await readSettings(nodeFs, file, SETTING_KNOWLEDGE)).flatMap(
        (written) => checkSettings(written, version, SETTING_KNOWLEDGE).refusals,
      );
      const argv = Object.entries(all).map(([name, value]) => `--${name}=${value}`);
      expect(refusals.length === 0, JSON.stringify(refusals)).toBe(
        await starts(etcd, argv, client),
      );
    });
  });
}
