import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../src/client/client.js';
import { startEtcd } from '../../support/start-etcd.js';
import { tempDir } from '../../support/temp-dir.js';

/** Starts a member whose limits file has these rules. It ends with the test. */
export async function limitedMember(rules: string, flags: readonly string[] = []) {
  const file = join(await tempDir(), 'limits.yaml');
  const write = async (text: string): Promise<void> => {
    await writeFile(`${file}.new`, `rules: [${text}]`);
    await rename(`${file}.new`, file);
  };
  await write(rules);
  const etcd = await startEtcd({ flags: [`--limits-file=${file}`, ...flags] });
  const clients: Client[] = [];
  onTestFinished(async () => {
    for (const client of clients) client.close();
    await etcd.stop();
  });
  const connect = (options: Partial<ClientOptions> = {}): Client => {
    const client = new Client({ endpoints: [etcd.endpoint], ...options });
    clients.push(client);
    return client;
  };
  return { etcd, file, write, connect };
}

/** Limits that let one request pass, and no other for hours. */
export const ONCE = 'requests-per-second: 0.0001, max-wait: 0s';
