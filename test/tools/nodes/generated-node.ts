import { symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import * as fc from 'fast-check';
import { stringify } from 'yaml';
import { put } from '../../commands/recovery/node.js';

/* Writes nodes of many shapes. Whatever writes a file says who needs it, which is the oracle. */

export const nodeShapes = fc.record({
  distribution: fc.constantFrom('kubeadm', 'host etcd', 'k3s', 'rke2'),
  isJson: fc.boolean(),
  flagStyle: fc.constantFrom('equals', 'space', 'script'),
  /** Whether containers see their volumes at other paths than the host. */
  isTranslated: fc.boolean(),
  hasRelativePaths: fc.boolean(),
  hasLinks: fc.boolean(),
  ending: fc.constantFrom('.yaml', '.manifest', ''),
  etcdStyle: fc.constantFrom('variables', 'flags', 'config', 'drop-in'),
  features: fc.subarray([
    'audit',
    'admission',
    'webhook',
    'egress',
    'sni',
    'kms',
    'cloud',
    'balancer',
    'kubelet',
  ]),
});

type Shape = typeof nodeShapes extends fc.Arbitrary<infer Value> ? Value : never;

export class GeneratedNode {
  /** The files that some setting names, by whether the control plane starts without them. */
  readonly needed = new Map<string, 'essential' | 'other'>();
  readonly leftOut: string[] = [];
  readonly staticPods: string;
  readonly #root: string;
  readonly #shape: Shape;

  constructor(root: string, shape: Shape) {
    this.#root = root;
    this.#shape = shape;
    const isRancher = shape.distribution === 'k3s' || shape.distribution === 'rke2';
    this.staticPods = this.#at(
      isRancher ? `var/lib/rancher/${shape.distribution}` : 'etc/kubernetes/manifests',
    );
    this.#unused(
      'etc/systemd/system/other.service',
      `[Service]\nExecStart=/bin/tar cf x ${this.#at('var/lib/etcd')} --key-file=${this.#unused('etc/other.key')}`,
    );
    if (isRancher) this.#rancher(shape.distribution);
    else this.#kubeadm();
  }

  #at = (path: string) => join(this.#root, path);
  #has = (feature: Shape['features'][number]) => this.#shape.features.includes(feature);
  #text = (value: unknown) => (this.#shape.isJson ? JSON.stringify(value) : stringify(value));
  /** Returns a path as the API server's container sees it. */
  #seen = (path: string) => (this.#isTranslated ? path.replace(this.#at('srv'), '/inside') : path);

  get #isTranslated(): boolean {
    return this.#shape.isTranslated && this.staticPods.endsWith('manifests');
  }

  #file(name: string, content: unknown = name, need: 'essential' | 'other' = 'essential'): string {
    const path = this.#at(name);
    const text = typeof content === 'string' ? content : this.#text(content);
    this.needed.set(path, need);
    if (!this.#shape.hasLinks || !name.endsWith('.key')) return put(path, text);
    put(join(dirname(path), '.keep'));
    symlinkSync(put(this.#at(`vault/${name.replaceAll('/', '-')}`), text), path);
    return path;
  }

  #unused(name: string, content: string = name, mode = 0o600): string {
    this.leftOut.push(put(this.#at(name), content, mode));
    return this.#at(name);
  }

  /** Returns how a file that resolves paths from its own directory names its neighbour. */
  #beside = (path: string) => (this.#shape.hasRelativePaths ? basename(path) : this.#seen(path));

  #kubeconfig(directory: string): string {
    const user = {
      'client-certificate': this.#beside(this.#file(`${directory}/client.crt`)),
      'client-key': this.#beside(this.#file(`${directory}/client.key`)),
    };
    const cluster = {
      server: 'https://127.0.0.1:1/path',
      'certificate-authority': this.#beside(this.#file(`${directory}/ca.crt`)),
    };
    return this.#seen(
      this.#file(`${directory}/kubeconfig`, {
        kind: 'Config',
        clusters: [{ cluster }],
        users: [{ user }],
      }),
    );
  }

  #apiServerFlags(): string[][] {
    const flags: string[][] = [];
    const flag = (name: string, path: string) => flags.push([name, this.#seen(path)]);
    for (const name of ['old', 'new'])
      flag('service-account-key-file', this.#file(`srv/sa/${name}.pub`));
    flag('oidc-ca-file', this.#unused('etc/ssl/certs/ca-certificates.crt'));
    if (this.#has('audit')) {
      flag(
        'audit-policy-file',
        this.#file('srv/audit/policy.yaml', {
          kind: 'Policy',
          rules: [{ nonResourceURLs: ['/healthz'] }],
        }),
      );
      flag('audit-log-path', this.#unused('srv/audit/trail'));
    }
    if (this.#has('admission')) {
      const webhook = {
        kind: 'WebhookAdmissionConfiguration',
        kubeConfigFile: this.#kubeconfig('srv/hooks'),
      };
      const plugins = [
        {
          name: 'PodSecurity',
          path: this.#beside(
            this.#file('srv/admission/pss.yaml', { kind: 'PodSecurityConfiguration' }),
          ),
        },
        {
          name: 'ValidatingAdmissionWebhook',
          path: this.#seen(this.#file('srv/deeper/hook.yaml', webhook)),
        },
      ];
      flag(
        'admission-control-config-file',
        this.#file('srv/admission/config.yaml', { kind: 'AdmissionConfiguration', plugins }),
      );
    }
    if (this.#has('webhook')) {
      const authorizers = [
        { webhook: { connectionInfo: { kubeConfigFile: this.#kubeconfig('srv/authz') } } },
      ];
      flag(
        'authorization-config',
        this.#file('srv/authz.yaml', { kind: 'AuthorizationConfiguration', authorizers }),
      );
    }
    if (this.#has('egress')) {
      const tlsConfig = {
        caBundle: this.#seen(this.#file('srv/egress/ca.crt')),
        clientKey: this.#seen(this.#file('srv/egress/client.key')),
      };
      flag(
        'egress-selector-config-file',
        this.#file('srv/egress.yaml', { egressSelections: [{ connection: { tlsConfig } }] }),
      );
    }
    if (this.#has('sni'))
      flags.push([
        'tls-sni-cert-key',
        `${['crt', 'key'].map((end) => this.#seen(this.#file(`srv/sni/web.${end}`)))}:*.example.com`,
      ]);
    if (this.#has('cloud'))
      flag(
        'cloud-config',
        this.#file(
          'srv/cloud.conf',
          `[Global]\nregion: a: b\nca-file = "${this.#seen(this.#file('srv/cloud/ca.crt'))}"\n`,
        ),
      );
    return flags;
  }

  #pod(
    file: string,
    name: string,
    flags: string[][],
    volumes: { path: string; at?: string; readOnly?: boolean; type?: string }[],
  ): void {
    const { flagStyle } = this.#shape;
    const words = [
      name,
      ...flags.flatMap(([flag, value]) =>
        flagStyle === 'space' ? [`--${flag}`, value] : `--${flag}=${value}`,
      ),
    ];
    const command =
      flagStyle === 'script'
        ? ['/bin/sh', '-c', `exec ${words.map((word) => `'${word}'`).join(' \\\n')}`]
        : words;
    const volumeMounts = volumes.map(({ path, at = path, readOnly }, index) => ({
      name: `v${index}`,
      mountPath: at,
      readOnly,
    }));
    const hostPaths = volumes.map(({ path, type }, index) => ({
      name: `v${index}`,
      hostPath: { path, type },
    }));
    put(
      join(this.staticPods, file),
      this.#text({
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name },
        spec: { containers: [{ name, command, volumeMounts }], volumes: hostPaths },
      }),
    );
  }

  #kubeadm(): void {
    const { distribution, ending } = this.#shape;
    const flags = [
      ['advertise-address', '127.0.0.2'],
      ['etcd-servers', 'https://127.0.0.2:2379'],
      ...this.#apiServerFlags(),
    ];
    flags.push(['tls-private-key-file', this.#file('etc/kubernetes/pki/apiserver.key')]);
    const sockets = { path: this.#at('opt/kms') };
    if (this.#has('kms')) {
      const providers = [{ kms: { name: 'vault', endpoint: `unix://${sockets.path}/plugin` } }];
      flags.push([
        'encryption-provider-config',
        this.#seen(
          this.#file('srv/enc.yaml', {
            kind: 'EncryptionConfiguration',
            resources: [{ providers }],
          }),
        ),
      ]);
      const config = this.#file('etc/kms/plugin.conf', { tokenFile: this.#file('etc/kms/token') });
      this.#pod(`kms${ending}`, 'kms', [['config', config]], [sockets, { path: dirname(config) }]);
    }
    this.#unused('etc/kubernetes/pki/snapshot.db');
    this.#unused('etc/kubernetes/static-pod-resources/bin/etcdctl');
    this.#unused('etc/kubernetes/static-pod-resources/tool', '\x7fELF', 0o755);
    this.#unused('etc/kubernetes/tmp/kubeadm-backup-manifests/etcd.yaml');
    const srv = this.#at('srv');
    const volumes = [
      { path: srv, at: this.#seen(srv), readOnly: true },
      { path: this.#at('etc/ssl/certs'), readOnly: true },
    ];
    this.#pod('kube-apiserver.yaml', 'kube-apiserver', flags, [
      ...volumes,
      ...(this.#has('kms') ? [sockets] : []),
    ]);
    this.needed.set(join(this.staticPods, 'kube-apiserver.yaml'), 'essential');
    if (this.#has('balancer')) {
      const path = this.#file('etc/haproxy/haproxy.cfg', 'frontend api', 'other');
      const logs = { path: dirname(this.#unused('var/log/haproxy/access')) };
      this.#pod(
        `balancer${ending}`,
        'haproxy',
        [],
        [{ path, at: '/usr/local/etc/haproxy.cfg', type: 'FileOrCreate' }, logs],
      );
    }
    if (this.#has('kubelet')) this.#kubelet();

    const data = dirname(dirname(this.#unused('var/lib/etcd/member/anything')));
    const etcd = [
      ['data-dir', data],
      ['listen-client-urls', 'https://127.0.0.2:2379'],
    ];
    const tls = ['key-file', 'peer-key-file'].map((name) => [
      name,
      this.#file(
        `etc/kubernetes/pki/etcd/${name === 'key-file' && distribution === 'kubeadm' ? 'server' : name}.key`,
      ),
    ]);
    if (distribution === 'host etcd') {
      this.#etcdService([...etcd, ...tls]);
    } else {
      this.#pod('etcd.yaml', 'etcd', [...etcd, ...tls], [{ path: data }]);
      this.needed.set(join(this.staticPods, 'etcd.yaml'), 'essential');
    }
  }

  #kubelet(): void {
    const config = {
      kind: 'KubeletConfiguration',
      staticPodPath: this.staticPods,
      resolvConf: this.#unused('run/resolv.conf'),
      authentication: { x509: { clientCAFile: this.#file('etc/kubelet/ca.crt') } },
    };
    const variables = this.#file(
      'etc/kubelet/env',
      `ARGS="--config ${this.#file('etc/kubelet/config.yaml', config)} --v=2"`,
    );
    put(
      this.#at('usr/lib/systemd/system/kubelet.service'),
      '[Service]\nExecStart=/usr/bin/kubelet',
    );
    put(
      this.#at('etc/systemd/system/kubelet.service.d/10.conf'),
      `[Service]\nEnvironmentFile=${variables}\nEnvironmentFile=-${this.#at('etc/default/kubelet')}\nExecStart=\nExecStart=/usr/bin/kubelet $ARGS`,
    );
  }

  #etcdService(settings: string[][]): void {
    const flags = settings.map(([name, value]) => `--${name}=${value}`).join(' \\\n  ');
    const start = 'ExecStart=/usr/local/bin/etcd';
    const lines = {
      variables: () =>
        `EnvironmentFile=${this.#file('etc/etcd.env', settings.map(([name = '', value]) => `ETCD_${name.toUpperCase().replaceAll('-', '_')}=${value}`).join('\n'))}\n${start}`,
      flags: () => `${start} ${flags}`,
      config: () => {
        const { 'key-file': key, 'peer-key-file': peerKey, ...rest } = Object.fromEntries(settings);
        return `${start} --config-file ${this.#file('etc/etcd/etcd.yml', { ...rest, 'client-transport-security': { 'key-file': key }, 'peer-transport-security': { 'key-file': peerKey } })}`;
      },
      'drop-in': () => {
        put(
          this.#at('etc/systemd/system/etcd.service.d/tls.conf'),
          `[Service]\nExecStart=\n${start} ${flags}`,
        );
        return `${start} --key-file=${this.#unused('etc/etcd/replaced.key')}`;
      },
    }[this.#shape.etcdStyle]();
    this.#file('etc/systemd/system/etcd.service', `[Service]\n${lines}\n`);
  }

  #rancher(product: string): void {
    const server = `var/lib/rancher/${product}/server`;
    this.#unused(`${server}/db/etcd/config`, 'listen-client-urls: http://127.0.0.1:1');
    this.#file(`${server}/token`);
    const passed = this.#apiServerFlags().map(([name, value]) => `${name}=${value}`);
    const directory = `etc/rancher/${product}`;
    put(
      this.#at(`${directory}/config.yaml`),
      this.#text({
        'write-kubeconfig': this.#unused('root/kubeconfig'),
        'kube-apiserver-arg': passed.slice(2),
        'agent-token-file': this.#unused('etc/overridden-token'),
      }),
    );
    put(
      this.#at(`${directory}/config.yaml.d/10.yaml`),
      this.#text({
        'kube-apiserver-arg+': [
          ...passed.slice(1, 2),
          `service-account-key-file+=${this.#file('etc/later.pub')}`,
          `service-account-key-file-=${this.#file('etc/earlier.pub')}`,
        ],
        'flannel-conf': this.#file('etc/flannel.json', {}),
        'agent-token-file': this.#file('etc/agent-token'),
      }),
    );
    put(
      this.#at(`${directory}/registries.yaml`),
      this.#text({ configs: { mirror: { tls: { ca_file: this.#file('etc/mirror/ca.crt') } } } }),
    );
    const variables = this.#file(
      `etc/systemd/system/${product}.service.env`,
      `${product.toUpperCase()}_TOKEN_FILE='${this.#file('etc/token')}'`,
      'other',
    );
    put(
      this.#at(`etc/systemd/system/${product}.service`),
      `[Service]\nEnvironmentFile=-${variables}\nExecStart=/usr/local/bin/${product} \\\n server \\\n\t'--kube-apiserver-arg' \\\n\t'${passed[0]}' \\\n\n`,
    );
  }
}
