import { readFileSync } from 'node:fs';
import { cp, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import DumpLogs from '../../../src/commands/dump-logs.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import WalStat from '../../../src/commands/wal/stat.js';
import {
  type AgedMember,
  agedDirectory,
  copyAged,
  type RunningMember,
  spawnAgedMember,
  startAgedMember,
} from '../../support/aged/aged-directory.js';
import { recutLog } from '../../support/aged/recut-log.js';
import { freePort } from '../../support/loopback.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { realRelease } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { piped, rowsOf, screen } from './support.js';

const GUIDE = readFileSync(new URL('../../../docs/write-ahead-logs.md', import.meta.url), 'utf8');
const COMMANDS = { 'dump-logs': DumpLogs, 'wal grep': WalGrep, 'wal stat': WalStat };

/** Runs the command with which the guide answers a question. */
function answer(question: string, values: Record<string, string>): Promise<string> {
  const line = GUIDE.split('\n').find((each) => each.startsWith(`| ${question}`)) ?? '';
  const [, name, words = ''] = /`etcdkit (dump-logs|wal \w+) (.*?)`/.exec(line) ?? [];
  return screen(
    COMMANDS[name as keyof typeof COMMANDS],
    ...words.split(' ').map((word) => values[word] ?? word),
  );
}

const found = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map((match) => match.slice(1).join(' '));
const walFiles = async (directory: string) =>
  (await readdir(directory)).filter((name) => name.endsWith('.wal')).sort();

for (const minor of [5, 6] as const) {
  const server = `etcd-3.${minor}` as const;

  describe.skipIf(realRelease(minor) === undefined)(server, () => {
    it("the guide's questions about a purged member are answered on one screen", async () => {
      const aged = await copyAged(await agedDirectory(server, 'purged'), await tempDir());
      const { dataDirectory: DIR, walDirectory } = aged.members[0];
      const { requests, changes, revision } = aged.record;

      const header = await answer('What is this directory', { DIR });
      expect(header).toMatch(
        new RegExp(`^Member m0 .* etcd 3.${minor}\\.\n.* to ${revision}\\.\n`),
      );
      const rows = rowsOf(await answer('What happened before the crash', { DIR }));
      expect(rows).toHaveLength(20);
      for (const { index, revision, outcome } of requests.filter(({ index }) => index).slice(-15)) {
        const row = rows.find((each) => each.startsWith(`${index} `)) ?? '';
        if (revision === undefined && outcome !== 'applied') expect(row).toMatch(/ \[/);
        else
          expect(row.replace('[failure branch]', '')).toMatch(
            new RegExp(`^${index} ${revision ?? ''}[^[]*$`),
          );
      }
      expect(await answer('When were elections', { DIR })).toMatch(
        /leader election: term \d+ \(m0 voted for itself\).*m0 started at.*compact/s,
      );
      const KEY = changes.at(-1)?.key ?? '';
      const [before, after] = changes
        .filter(({ key }) => key === KEY)
        .slice(-2)
        .map(({ value }) => value?.slice(0, 40));
      const change = await answer('What did this write change', { DIR, KEY });
      expect(change).toMatch(new RegExp(`${before}\\S* ->\\s+${after}`));
      expect(await answer('What fills the WAL', { DIR })).toContain('/other/large-');

      // etcd starts with only the files that the header names.
      const first = /from (\S+\.wal) on/.exec(header)?.[1] ?? '';
      expect(first, header).not.toBe('');
      for (const name of await walFiles(walDirectory))
        if (name < first) await rm(join(walDirectory, name));
      await (await startAgedMember(aged)).stop();
    });

    it("failovers and member changes are shown as in the servers' logs", async () => {
      const root = await tempDir();
      const { deposed, survivor } = await failOver(server, root);
      const logs = await Promise.all(
        ['m0', 'm1', 'm2'].map((name) => readFile(join(root, `${name}.log`), 'utf8')),
      );
      const ownLog = await readFile(join(root, `${survivor.name}.log`), 'utf8');
      const { stdout } = await piped(DumpLogs, survivor.dataDirectory, '--events');

      // A leader that was deposed at once may have sent this member no entry.
      const terms = found(stdout, /leader election: term (\d+)/g);
      expect(terms.length).toBeGreaterThanOrEqual(2);
      expect(found(logs.join(), /became leader at term (\d+)/g)).toEqual(
        expect.arrayContaining(terms),
      );
      expect(terms.at(-1)).toBe(
        found(ownLog, /(?:elected|changed) leader [^"]* at term (\d+)/g).at(-1),
      );
      for (const [, term, name] of stdout.matchAll(/term (\d+).* voted for (\w+)/g)) {
        const id = new RegExp(`add member ${name} .*\\((\\w+)\\)`).exec(stdout)?.[1];
        const vote = name === 'itself' ? 'became candidate' : `cast MsgVote for ${id} [^"]*`;
        expect(ownLog).toMatch(new RegExp(`${vote} at term ${term}"`));
      }
      for (const [verb, field] of [
        ['add \\w+ \\w+ at', 'added-peer-peer'],
        ['move member \\w+ to', 'updated-remote-peer'],
        ['remove member \\w+ at', 'removed-remote-peer'],
      ]) {
        const logged = new Set(found(ownLog, new RegExp(`"${field}-urls":\\["(.*?)"`, 'g')));
        expect(logged.size, field).toBeGreaterThan(0);
        expect(new Set(found(stdout, new RegExp(` ${verb} (\\S+)`, 'g')))).toEqual(logged);
      }
      expect(stdout).toContain(`raise alarm NOSPACE for ${survivor.name}`);
      expect((await piped(DumpLogs, deposed.dataDirectory, '--summary')).stdout).toMatch(
        /in-vain {2}\[overwritten\]/,
      );

      const directories = { DIR: join(root, 'deposed'), DIR2: survivor.dataDirectory };
      for (const directory of Object.values(directories)) {
        const wal = join(directory, 'member', 'wal');
        await recutLog(wal);
        await rm(join(wal, (await walFiles(wal))[0] ?? ''));
      }
      const text = await answer('Where do two members diverge', directories);
      expect(text).toMatch(
        /^The WALs diverge at entry \d+\.\nAt most one side.*in-vain {2}\[may be uncommitted\].*leader election/s,
      );
    });
  });
}

/**
 * Lets a leader write an entry that no follower gets, and keeps a copy of it in `deposed`. The others
 * then elect a leader, and add, move and remove a learner.
 */
async function failOver(server: 'etcd-3.5' | 'etcd-3.6', root: string) {
  const newUrl = async () => `http://127.0.0.1:${await freePort()}`;
  const memberOf = async (name: string): Promise<AgedMember> => {
    const dataDirectory = join(root, name);
    return {
      name,
      dataDirectory,
      walDirectory: join(dataDirectory, 'member', 'wal'),
      peerUrl: await newUrl(),
    };
  };
  const members = [await memberOf('m0'), await memberOf('m1'), await memberOf('m2')] as const;
  const running = new Map<AgedMember, RunningMember>();
  const stop = async (some: readonly AgedMember[]) =>
    void (await Promise.all(some.map((each) => running.get(each)?.stop())));
  onTestFinished(() => stop(members));
  const start = async (some: readonly AgedMember[]): Promise<void> => {
    for (const member of some) {
      // The leader must stay one for a moment without its followers, also on a busy machine.
      const flags = [
        `--log-outputs=${root}/${member.name}.log`,
        '--strict-reconfig-check=false',
        '--election-timeout=3000',
      ];
      running.set(
        member,
        await spawnAgedMember({ server, shape: 'cluster', members }, member, flags),
      );
    }
    for (const member of some) await running.get(member)?.untilServing();
  };
  const clientOf = (member: AgedMember): Client => {
    const timeouts = { callTimeoutMillis: PATIENCE_MILLIS, dialTimeoutMillis: PATIENCE_MILLIS };
    const client = new Client({
      endpoints: [running.get(member)?.endpoint ?? ''],
      environment: {},
      ...timeouts,
    });
    onTestFinished(() => client.close());
    return client;
  };

  await start(members);
  const writer = clientOf(members[0]);
  for (let at = 0; at < 12; at++) await writer.put(`/k/${at}`, 'x'.repeat(4000));
  const statuses = await Promise.all(members.map((each) => clientOf(each).maintenance.status()));
  const deposed = members[
    statuses.findIndex(({ header, leader }) => header?.memberId === leader)
  ] as AgedMember;
  const followers = members.filter((each) => each !== deposed);
  const lonely = clientOf(deposed);
  await lonely.maintenance.hash();
  await stop(followers);
  const refused = expect(lonely.put('/lost', 'in-vain')).rejects.toThrow();
  await until(
    'the entry is written',
    async () => (await piped(WalGrep, '/lost', '--from', deposed.dataDirectory)).exitCode === 0,
  );
  await stop([deposed]);
  lonely.close();
  await refused;
  await cp(deposed.dataDirectory, join(root, 'deposed'), {
    recursive: true,
    filter: (path) => !path.endsWith('.tmp'),
  });

  await start(followers);
  await start([deposed]);
  const survivor = followers[0] as AgedMember;
  const { cluster, maintenance } = clientOf(survivor);
  const { member, header } = await cluster.memberAdd({
    peerURLs: [await newUrl()],
    isLearner: true,
  });
  await cluster.memberUpdate({ ID: member?.ID ?? 0n, peerURLs: [await newUrl()] });
  await cluster.memberRemove(member?.ID ?? 0n);
  await maintenance.alarm({ action: 1, alarm: 1, memberID: header?.memberId ?? 0n });
  await maintenance.hash();
  await stop(members);
  return { deposed, survivor };
}
