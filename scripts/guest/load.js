/**
 * Runs in the guest until it is killed: writes to each member, and backs up the first. Prints a line
 * of JSON for each acknowledged write, and when the backup has begun and when it is reported. Any
 * failure ends it.
 *
 *   node load.js PREFIX NAME:PORT...
 */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { watch, writeSync } from 'node:fs';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const WRITERS = 8;
/** Less than a sector, more than a sector, more than a page. */
const VALUE_BYTES = [20, 100, 700, 30, 5000];
/** While the backup's program loads, one writer goes slowly and the others wait. */
const PAUSE_MILLIS = 1000;

const [prefix, ...targets] = process.argv.slice(2);
const members = targets.map((each) => each.split(':'));
const store = `/backups/${members[0][0]}/store`;
const begun = once(watch(store), 'change');
const report = (event) => writeSync(1, `${JSON.stringify(event)}\n`);

async function write(member, port, writer) {
  if (writer > 0) await begun;
  for (let count = 0; ; count++) {
    const key = `${prefix}${writer}/${count}`;
    const value = randomBytes(VALUE_BYTES[count % VALUE_BYTES.length]).toString('base64');
    const call = request(`http://127.0.0.1:${port}/v3/kv/put`, { method: 'POST' });
    const [response] = await once(call.end(JSON.stringify({ key: btoa(key), value })), 'response');
    const answer = await json(response);
    if (response.statusCode !== 200) throw new Error(JSON.stringify(answer));
    const hash = createHash('md5').update(value).digest('hex');
    report({ kind: 'write', member, key, hash, revision: Number(answer.header.revision) });
    await Promise.race([begun, sleep(PAUSE_MILLIS)]);
  }
}

async function backUp(member, port) {
  const flags = [`--endpoints=127.0.0.1:${port}`, '--dial-timeout=60s', '--command-timeout=120s'];
  const argv = ['backup', 'run', `--to=${store}`, '-w', 'json', ...flags];
  const { file, revision } = JSON.parse((await promisify(execFile)('etcdkit', argv)).stdout);
  report({ kind: 'reported', member, file: file.name, revision });
}

await Promise.all([
  begun.then(() => report({ kind: 'begun' })),
  backUp(...members[0]),
  ...members.flatMap((member) =>
    Array.from({ length: WRITERS }, (_, writer) => write(...member, writer)),
  ),
]);
