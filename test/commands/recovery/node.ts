import { createCipheriv, createHash, randomBytes } from 'node:crypto';
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { run } from '../../safety/support.js';
import { tempDir } from '../../support/temp-dir.js';
import { backedUpMember } from '../backup-scene.js';

export function put(path: string, content: string | Buffer = path, mode = 0o600): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode });
  return path;
}

/** Describes everything below a directory, without following links. */
export function contentsOf(directory: string): Record<string, unknown> {
  return Object.fromEntries(
    readdirSync(directory).map((name) => {
      const path = join(directory, name);
      const stats = lstatSync(path);
      if (stats.isSymbolicLink()) return [name, readlinkSync(path)];
      const content = stats.isDirectory() ? contentsOf(path) : readFileSync(path, 'latin1');
      return [name, [stats.mode, stats.uid, stats.gid, content]];
    }),
  );
}

/** An at-rest key is `NAME`, or `NAME/VARIANT` for another secret under the same name. */
const secretOf = (key: string) => createHash('sha256').update(key).digest();
const nameOf = (key: string) => key.split('/')[0];

export function encryptionConfig(...keys: string[]): string {
  const listed = keys.map((key) => ({
    name: nameOf(key),
    secret: secretOf(key).toString('base64'),
  }));
  const resources = [{ resources: ['secrets'], providers: [{ aescbc: { keys: listed } }] }];
  return JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources,
  });
}

function encryptedSecret(key: string): Buffer {
  const iv = randomBytes(16);
  const cipher = createCipheriv('aes-256-cbc', secretOf(key), iv);
  const text = cipher.update('{"apiVersion":"v1","kind":"Secret","metadata":{"name":"db"}}');
  return Buffer.concat([
    Buffer.from(`k8s:enc:aescbc:v1:${nameOf(key)}:`),
    iv,
    text,
    cipher.final(),
  ]);
}

/** The files of a control-plane node of kubeadm, below a directory. */
export class Node {
  readonly root: string;
  readonly manifests: string;
  readonly data: string;
  readonly config: string;
  readonly flag: string;

  constructor(parent: string, name: string, peerUrl = 'http://127.0.0.1:2380') {
    this.root = join(parent, name);
    this.manifests = this.path('etc/kubernetes/manifests');
    this.data = join(parent, `${name}.data`);
    this.config = this.path('srv/enc.yaml');
    this.flag = `--static-pod=${this.manifests}`;
    for (const file of ['pki/ca.key', 'pki/etcd/ca.key', 'admin.conf'])
      put(this.path(`etc/kubernetes/${file}`));
    put(this.path('var/lib/kubelet/config.yaml'), 'kind: KubeletConfiguration', 0o644);
    symlinkSync(
      put(this.path('var/lib/kubelet/pki/dated.pem')),
      this.path('var/lib/kubelet/pki/current.pem'),
    );
    this.setKeys('key1');
    this.setPod(
      'kube-apiserver',
      [
        `--encryption-provider-config=${this.config}`,
        `--audit-log-path=${this.path('etc/kubernetes/audit/log')}`,
      ],
      this.path('etc/kubernetes/audit'),
    );
    const flags = [
      `--name=${name}`,
      '--data-dir=/mounted',
      '--listen-client-urls=http://127.0.0.1:1',
    ];
    this.setPod(
      'etcd',
      [
        ...flags,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=${name}=${peerUrl}`,
      ],
      this.data,
      '/mounted',
    );
  }

  path(name: string): string {
    return join(this.root, name);
  }

  setKeys(...keys: string[]): void {
    put(this.config, encryptionConfig(...keys));
  }

  /** Deletes the node, and returns what it had. */
  lose() {
    const contents = contentsOf(this.root);
    for (const path of [this.root, this.data]) rmSync(path, { recursive: true, force: true });
    return contents;
  }

  addFlags(...flags: string[]): void {
    const manifest = join(this.manifests, 'kube-apiserver.yaml');
    const pod = JSON.parse(readFileSync(manifest, 'utf8'));
    pod.spec.containers[0].command.push(...flags);
    put(manifest, JSON.stringify(pod));
  }

  /** Writes the manifest of a pod with one volume. */
  setPod(name: string, flags: string[], path: string, mountPath = path, type?: string): void {
    const containers = [{ name, command: [name, ...flags], volumeMounts: [{ name, mountPath }] }];
    const spec = { containers, volumes: [{ name, hostPath: { path, type } }] };
    put(
      join(this.manifests, `${name}.yaml`),
      JSON.stringify({ apiVersion: 'v1', kind: 'Pod', spec }),
    );
  }
}

export async function newKey(path: string) {
  const secret = await generateX25519Identity();
  const recipient = await identityToRecipient(secret);
  put(path, `${secret}\n`);
  return { path, secret, recipient, write: `--recipient=${recipient}`, read: `--identity=${path}` };
}

/** A member, its node `cp1`, a store and a key. */
export async function controlPlane() {
  const root = realpathSync(await tempDir());
  const store = join(root, 'store');
  const member = await backedUpMember(store);
  const key = await newKey(join(root, 'key.txt'));
  const node = new Node(root, 'cp1');
  const backup = `backup run --endpoints=${member.endpoint} --to=${store}`;
  return {
    ...member,
    root,
    store,
    key,
    node,
    backup,
    backUpNode: (of = node, ...flags: string[]) =>
      member.backUp(key.write, of.flag, '--include-control-plane', ...flags),
    async secret(name: string, atRestKey: string) {
      const request = { key: `/registry/secrets/shop/${name}`, value: encryptedSecret(atRestKey) };
      return (await member.client.kv.put(request)).header?.revision ?? 0;
    },
    archives: () =>
      readdirSync(store)
        .filter((name) => name.endsWith('.tar.age'))
        .map((name) => join(store, name)),
    restore: (flags: string) => run(`backup restore ${store} ${key.read} ${flags}`),
    verify: (flags = '') => run(`backup verify ${store} ${key.read} ${flags}`),
  };
}
