import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../../src/index.js';

/*
 * A program that puts one new key after another through each endpoint in its arguments. It prints
 * `acknowledged KEY` for each put that has succeeded. The value is the key.
 */

const WRITE_MILLIS = 1000;
const PAUSE_MILLIS = { written: 20, failed: 200 };

const { ETCDCTL_CACERT: ca = '', ETCDCTL_CERT: cert = '', ETCDCTL_KEY: key = '' } = process.env;

async function write(endpoint: string, prefix: string): Promise<never> {
  const client = new Client({ endpoints: [endpoint], tls: { ca, cert, key } });
  for (let count = 0; ; count++) {
    const name = `${prefix}${count}`;
    try {
      await client.put(name, name, { signal: AbortSignal.timeout(WRITE_MILLIS) });
      console.log(`acknowledged ${name}`);
      await sleep(PAUSE_MILLIS.written);
    } catch (error) {
      console.log(`failed ${name}: ${error}`);
      await sleep(PAUSE_MILLIS.failed);
    }
  }
}

const [prefix, ...endpoints] = process.argv.slice(2);
await Promise.all(endpoints.map((endpoint, at) => write(endpoint, `${prefix}${at}/`)));
