import { expect, onTestFinished, vi } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import { KvClient } from '../../../src/client/kv-client.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import BackupRun from '../../../src/commands/backup/run.js';
import ContextSet from '../../../src/commands/context/set.js';
import Cp from '../../../src/commands/cp.js';
import Del from '../../../src/commands/del.js';
import Diff from '../../../src/commands/diff.js';
import Edit from '../../../src/commands/edit.js';
import Get from '../../../src/commands/get.js';
import Import from '../../../src/commands/import.js';
import Mv from '../../../src/commands/mv.js';
import Revert from '../../../src/commands/revert.js';
import SnapshotSave from '../../../src/commands/snapshot/save.js';
import Undelete from '../../../src/commands/undelete.js';
import type { TxnRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { suitsDryRun } from '../../../src/protocol/proto/read-requests.js';
import { CHEAP_HASHES } from '../../support/patience.js';
import { type CommandOptions, type CommandResult, runCommand } from '../../support/run-command.js';
import { server } from '../cluster/mirror/scene.js';

const COMMANDS = {
  'back-up': BackupRun,
  context: ContextSet,
  cp: Cp,
  del: Del,
  diff: Diff,
  edit: Edit,
  get: Get,
  import: Import,
  mv: Mv,
  restore: BackupRestore,
  revert: Revert,
  save: SnapshotSave,
  undelete: Undelete,
};

export type Site = Awaited<ReturnType<typeof startSite>>;

/** Starts a member with the leases 7 and 8. Its commands are lines of words without quotes. */
export async function startSite(flags: readonly string[] = []) {
  const etcd = await server([CHEAP_HASHES, ...flags]);
  const { lease, auth } = etcd.client;
  for (const ID of [7n, 8n]) await lease.grant({ ID, TTL: 3600 });
  const environment: Record<string, string> = {
    PATH: process.env.PATH ?? '',
    ETCDCTL_COMMAND_TIMEOUT: '60s',
    ETCDCTL_DIAL_TIMEOUT: '60s',
  };
  const run = (line: string, options: CommandOptions = {}): Promise<CommandResult> => {
    const [name, ...argv] = line.replace(/^etcdkit /, '').split(' ');
    if (!/--(endpoints|context)=/.test(line)) argv.unshift(`--endpoints=${etcd.endpoint}`);
    return runCommand(COMMANDS[name as keyof typeof COMMANDS], argv, {
      program: 'etcdkit',
      environment,
      ...options,
    });
  };
  return {
    ...etcd,
    environment,
    run,
    /** Returns the fields of the last line of JSON too. */
    async json(line: string, options?: CommandOptions) {
      const result = await run(`${line} -w=json`, options);
      return { ...result, ...JSON.parse(result.stdout.trim().split('\n').at(-1) || '{}') };
    },
    async undo(printed: string): Promise<void> {
      for (const line of printed.split(' && ')) {
        const { exitCode, stderr } = await run(line.replace('revert', 'revert --yes --settle=0'));
        expect(exitCode, `${line}: ${stderr}`).toBe(0);
      }
    },
    /** Runs commands as a user who has only these keys; those that end with a slash as prefixes. */
    async restrictTo(...keys: string[]): Promise<void> {
      for (const name of ['root', 'dev']) {
        await auth.userAdd({ name, password: 'pw' });
        await auth.roleAdd(name);
        await auth.userGrantRole(name, name);
      }
      for (const key of keys) {
        const range = key.endsWith('/')
          ? prefixRange(Buffer.from(key))
          : { key: Buffer.from(key), rangeEnd: Buffer.alloc(0) };
        await auth.roleGrantPermission('dev', { ...range, permType: 2 });
      }
      await auth.enable();
      environment.ETCDCTL_USER = 'dev:pw';
    },
  };
}

function writes({ success = [], failure = [] }: Partial<TxnRequest>, key: string): boolean {
  return [...success, ...failure].some(({ request }) => {
    if (request?.$case === 'requestTxn') return writes(request.value, key);
    return request?.$case !== 'requestRange' && String(request?.value.key) === key;
  });
}

/**
 * Runs `act` once: just before the transaction that writes or deletes a key, or before the next one.
 * If it throws, that transaction fails.
 */
export function interfere(
  when: 'before' | 'after',
  key: string,
  act: () => Promise<unknown>,
): void {
  const { txn } = KvClient.prototype;
  let isWritten = false;
  const spy = vi.spyOn(KvClient.prototype, 'txn');
  spy.mockImplementation(async function (this: KvClient, request, options) {
    const isDue = when === 'before' ? writes(request, key) : isWritten;
    isWritten = writes(request, key);
    if (isDue) {
      spy.mockRestore();
      await act();
    }
    return txn.call(this, request, options);
  });
  onTestFinished(() => spy.mockRestore());
}

/**
 * Runs a command whose connection is lost after some writing transactions.
 * @param losesReply whether the server still applies the next one
 */
export async function cutOff<T>(run: () => Promise<T>, writes: number, losesReply = false) {
  const { txn } = KvClient.prototype;
  let left = writes;
  const spy = vi.spyOn(KvClient.prototype, 'txn');
  spy.mockImplementation(async function (this: KvClient, request, options) {
    if (suitsDryRun(request)) return txn.call(this, request, options);
    const response = left > 0 || losesReply ? await txn.call(this, request, options) : undefined;
    if (left-- > 0 && response) return response;
    throw new Error('the link is cut');
  });
  return run().finally(() => spy.mockRestore());
}

/** Returns the command line that a refusal prints for the purpose that begins with a word. */
export function lineFor(purpose: string, refusal: string): string {
  const line = new RegExp(`^To ${purpose}.*:\\n +(.*)$`, 'm').exec(refusal)?.[1];
  expect(line, refusal).toBeDefined();
  return line ?? '';
}
