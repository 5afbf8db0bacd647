/**
 * Calls one function of the built `etcdkit/tools`, and prints how much it has returned:
 * `node library-call.mjs PACKAGE_DIRECTORY FUNCTION LOCATION...`
 */
import { createRequire } from 'node:module';
import type * as Tools from '../../src/tools.js';

const CALL_TIMEOUT_MILLIS = 600_000;

const [root, name = '', first = '', second = ''] = process.argv.slice(2);
const tools: typeof Tools = createRequire(`${root}/package.json`)('etcdkit/tools');
const opened: Tools.Source[] = [];

const CALLS: Readonly<Record<string, () => Promise<unknown>>> = {
  openSource: async () => count((await open(first)).keys()),
  history: async () => count(tools.history(await open(first))),
  diff: async () => count(tools.diff(await open(first), await open(second))),
  planRestore: async () => (await tools.applyRestore(await plan(), { dryRun: true })).written,
  applyRestore: async () => (await tools.applyRestore(await plan())).written,
  makeBackup: async () => (await tools.makeBackup(cluster(first), second)).keys,
  verifyBackup: async () => (await tools.verifyBackup(first)).revision,
  readLog: async () => {
    let entries = 0;
    await tools.readLog(first, () => void entries++);
    return entries;
  },
};

function cluster(endpoint: string) {
  return { endpoints: [endpoint], callTimeoutMillis: CALL_TIMEOUT_MILLIS };
}

async function open(location: string): Promise<Tools.Source> {
  const source = await tools.openSource(location.includes(':') ? cluster(location) : location);
  opened.push(source);
  return source;
}

async function plan(): Promise<Tools.RestorePlan> {
  return tools.planRestore(await open(first), await open(second), { lostLeases: 'grant' });
}

async function count(items: AsyncIterable<unknown>): Promise<number> {
  let total = 0;
  for await (const _ of items) total++;
  return total;
}

const call = CALLS[name];
if (call === undefined) throw new Error(`no call of ${name}`);
console.log(await call());
for (const source of opened) await source.close();
