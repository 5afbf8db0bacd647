import { createCipheriv } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Client } from '../../../src/client/client.js';
import { type StartEtcdOptions, startEtcd } from '../../../src/testing.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';

export const SECRET = Buffer.alloc(32, 7);

/** Returns a stored object. `path` is `NAMESPACE/NAME` or `NAME`. */
export function stored(
  kind: string,
  path: string,
  members: object = {},
  more: object = {},
): string {
  const [name, namespace] = path.split('/').reverse();
  return jsonObject('v1', kind, { ...members, metadata: { name, namespace, uid: path, ...more } });
}

/** Encrypts a value as the provider `aescbc` does. */
export function encrypted(value: string, keyName = 'one'): Buffer {
  const iv = Buffer.alloc(16, 1);
  const cipher = createCipheriv('aes-256-cbc', SECRET, iv);
  const prefix = Buffer.from(`k8s:enc:aescbc:v1:${keyName}:`);
  return Buffer.concat([prefix, iv, cipher.update(value), cipher.final()]);
}

/** Writes an EncryptionConfiguration with the key `one`, and returns the flag that names it. */
export async function configFlag(
  directory: string,
  secret = SECRET,
  provider = 'aescbc',
): Promise<string> {
  const path = join(directory, `${provider}-${secret[0]}.yaml`);
  const keys = [{ name: 'one', secret: secret.toString('base64') }];
  const resources = [
    { resources: ['secrets'], providers: [{ [provider]: { keys } }, { identity: {} }] },
  ];
  await writeFile(path, JSON.stringify({ kind: 'EncryptionConfiguration', resources }));
  return `--encryption-provider-config=${path}`;
}

/** Starts a member whose keys a test writes as an API server would. */
export async function startRegistry(prefix = '/registry/', options: StartEtcdOptions = {}) {
  const etcd = await startEtcd(options);
  const client = new Client({ endpoints: [etcd.endpoint] });
  const endpoints = `--endpoints=${etcd.endpoint}`;
  return {
    etcd,
    client,
    endpoints,
    put: async (path: string, value: string | Buffer) =>
      (await client.kv.put({ key: prefix + path, value })).header?.revision ?? 0,
    remove: async (path: string) =>
      (await client.kv.deleteRange({ key: prefix + path })).header?.revision ?? 0,
    run: (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
      runCommand(command, [endpoints, PATIENT_COMMAND, ...argv]),
    async stop() {
      client.close();
      await etcd.stop();
    },
  };
}

export type Registry = Awaited<ReturnType<typeof startRegistry>>;
