import { describe, expect, it } from 'vitest';
import { SETTING_KNOWLEDGE } from '../../../src/server/config/check-settings.js';
import { parseServerConfig } from '../../../src/server/config/parse-server-config.js';
import { config, messages, parse, parseFile, verifyError } from './support.js';

describe('configuration file', () => {
  it('replaces all flags and environment variables', () => {
    const parsed = parseServerConfig(
      ['--name=flag', '--config-file', 'f'],
      { ETCD_NAME: 'variable', ETCD_DATA_DIR: '/variable' },
      () => 'name: file',
    );
    expect(config(parsed)).toMatchObject({ name: 'file', dataDir: 'file.etcd' });
    expect(parsed.logs[0]).toEqual({
      level: 'info',
      message:
        'loaded server configuration, other configuration command line flags and environment variables will be ignored if provided',
      fields: { path: 'f' },
    });
  });

  it('is refused with a stray bracket, and not read up to it', () => {
    expect(() => config(parseFile('name: a\n]\ndata-dir: /b\n'))).toThrow('line 2');
    expect(config(parseFile('name: a\n---\n]\n')).name).toBe('a');
  });

  it('may have a tab on an empty line, unless it is judged for a release of etcd', () => {
    const text = 'name: a\n\t\n';
    expect(config(parseFile(text)).name).toBe('a');
    const refusalBy = (release: string) =>
      SETTING_KNOWLEDGE.refusalOfFile(Buffer.from(text), release);
    expect(refusalBy('etcdkit')).toBeUndefined();
    expect(JSON.stringify(refusalBy('3.6'))).toContain('line 2: a tab is not allowed');
  });

  it('can also be specified by an environment variable', () => {
    const parsed = parseServerConfig([], { ETCD_CONFIG_FILE: 'f' }, () => 'name: x');
    expect(config(parsed).name).toBe('x');
  });

  it('accepts keys in any case, scalars as strings, and durations in nanoseconds', () => {
    expect(
      config(
        parseFile(`
NAME: n1
unknown-key: [1]
data-dir: null
auto-compaction-retention: 1
grpc-keepalive-min-time: 1000000000
heartbeat-interval: 50
listen-client-urls: http://127.0.0.1:2, http://127.0.0.1:1
log-outputs: [stderr]
host-whitelist: b,a
socket-options:
  reuse-address: true
client-transport-security:
  client-cert-auth: false
`),
      ),
    ).toMatchObject({
      name: 'n1',
      dataDir: 'n1.etcd',
      autoCompaction: { mode: 'periodic', retentionMillis: 3_600_000 },
      keepAlive: { minTimeMillis: 1000 },
      heartbeatMillis: 50,
      listenClientUrls: [{ host: '127.0.0.1:1' }, { host: '127.0.0.1:2' }],
      // As in etcd, a file may set listen-client-urls without advertise-client-urls. With flags,
      // that is an error.
      advertiseClientUrls: [{ host: 'localhost:2379' }],
      log: { outputs: ['stderr'] },
      hostWhitelist: ['a', 'b'],
    });
  });

  it('accepts an empty file', () => {
    const parsed = parseFile('');
    expect(config(parsed).name).toBe('default');
    expect(messages(parsed)).toContain(
      'the configuration file is empty; all settings have their defaults',
    );
  });

  it.each([
    ['name: [', /^error converting YAML to JSON: yaml: /],
    ['name:\u00a0m\nwal-dir: w', /^error .* yaml: line 1: .* \(no-break space\)$/],
    ['just text', /^error unmarshaling JSON: while decoding JSON: json: cannot unmarshal string/],
    [
      'grpc-keepalive-interval: "10m"',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal string into Go struct field configYAML.grpc-keepalive-interval of type time.Duration',
    ],
    [
      'max-wals: -1',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal number -1 into Go struct field configYAML.max-wals of type uint',
    ],
    [
      'pre-vote: 1',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal number 1 into Go struct field configYAML.pre-vote of type bool',
    ],
    [
      'log-outputs: stderr',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal string into Go struct field configYAML.log-outputs of type []string',
    ],
    [
      'peer-transport-security: x',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal string into Go struct field configYAML.peer-transport-security',
    ],
    ['peer-transport-security:', 'invalid peer-transport-security'],
    ['initial-cluster-state: x', 'unexpected clusterState "x"'],
    ['feature-gates: X=true', 'unrecognized feature gate: X'],
    ['cors: x', 'URL scheme must be http, https, unix, or unixs: x'],
  ])('refuses %j', (yaml, text) => {
    expect(verifyError(parseFile(yaml))).toEqual(
      typeof text === 'string' ? text : expect.stringMatching(text),
    );
  });

  it('exits at once for an invalid URL, with the same message as etcd', () => {
    expect(parseFile('listen-peer-urls: x')).toMatchObject({
      kind: 'exit',
      code: 1,
      stderr:
        'unexpected error setting up listen-peer-urls: URL scheme must be http, https, unix, or unixs: x\n',
    });
    expect(parseFile('advertise-client-urls: x')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('setting up advertise-peer-urls: '),
    });
  });

  it('still checks the syntax of the flags', () => {
    expect(parseFile('name: x', ['--foo'])).toMatchObject({ kind: 'exit', code: 2 });
  });

  it('reports why a file cannot be read', () => {
    expect(verifyError(parse(['--config-file=/none']))).toBe(
      'open /none: no such file or directory',
    );
  });

  it('accepts etcd’s sample file', () => {
    const sample = `
name: 'default'
data-dir:
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://localhost:2380
advertise-client-urls: http://localhost:2379
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  cert-file:
  allowed-cn:
  allowed-hostname:
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
`;
    const parsed = parseFile(sample);
    expect(config(parsed)).toMatchObject({ strictReconfigCheck: false, log: { level: 'debug' } });
  });

  it('takes numbers and booleans as written where a string is expected', () => {
    const read = config(
      parseFile(`
name: on
initial-cluster-token: 0123
auto-compaction-retention: 1.50h
client-transport-security: { cert-file: 1.10 }
peer-transport-security: { allowed-cn: [007, no] }
`),
    );
    expect(read).toMatchObject({
      name: 'on',
      initialClusterToken: '0123',
      clientTls: { certFile: '1.10' },
      peerTls: { allowedCommonNames: ['007', 'no'] },
    });
  });

  it.each([
    ['UTF-8 with a byte order mark', Buffer.from('\ufeffname: grün')],
    ['UTF-16', Buffer.from('\ufeffname: grün', 'utf16le')],
    ['UTF-16, big-endian', Buffer.from('\ufeffname: grün', 'utf16le').swap16()],
  ])('reads %s', (_name, bytes) => {
    expect(config(parseServerConfig(['--config-file=f'], {}, () => bytes)).name).toBe('grün');
  });

  it('refuses invalid UTF-8, and names the line', () => {
    const latin1 = Buffer.from('wal-dir: w\nname: grün', 'latin1');
    const parsed = parseServerConfig(['--config-file=f'], {}, () => latin1);
    expect(verifyError(parsed)).toBe(
      'error converting YAML to JSON: yaml: line 2: invalid UTF-8; save the file as UTF-8',
    );
  });

  it('names the line of an invalid value, and the valid values', () => {
    const fields = (yaml: string) =>
      parseFile(yaml).logs.find(({ message }) => message === 'failed to verify flags')?.fields;
    expect(fields('name: m\ngrpc-keepalive-interval: 10m')).toMatchObject({
      line: 2,
      expected: 'nanoseconds: 600000000000',
    });
    expect(fields('listen-client-urls:\n- http://127.0.0.1:1')).toMatchObject({
      line: 2,
      expected: 'a comma-separated string, not a list',
    });
  });

  it('warns of repeated keys, unknown keys and further documents', () => {
    const warnings = (yaml: string) =>
      parseFile(yaml).logs.flatMap(({ level, message, fields }) =>
        level === 'warn' && message.startsWith('the configuration file') ? [fields] : [],
      );
    expect(warnings('name: a\nname: b')).toEqual([{ key: 'name', line: 2 }]);
    expect(warnings('name: a\n--- # next\nname: b')).toEqual([{ line: 3 }]);
    expect(warnings('name: a\n...\n# the end\n')).toEqual([]);
    expect(
      warnings('client-cert-auth: true\npeer-transport-security: {cert_file: a}\nproxi: off'),
    ).toEqual([
      {
        keys: ['client-cert-auth', 'peer-transport-security.cert_file', 'proxi'],
        misplaced: ['client-cert-auth is client-transport-security.client-cert-auth'],
      },
    ]);
    // An unknown key causes no warning if a known key refers to its value.
    expect(warnings('tls: &tls {client-cert-auth: true}\nclient-transport-security: *tls')).toEqual(
      [],
    );
  });

  it('is refused if its YAML aliases expand excessively', () => {
    const levels = Array.from({ length: 40 }, (_, level) =>
      level === 0 ? 'a0: &a0 {x: 1}' : `a${level}: &a${level} [${`*a${level - 1},`.repeat(10)}]`,
    );
    expect(verifyError(parseFile(levels.join('\n')))).toContain('excessive aliasing');
    const keys = Array.from({ length: 2000 }, (_, key) => `k${key}: 1`).join(', ');
    const merges = `m: &m {${keys}}\nname: m\nn: {<<: [${'*m,'.repeat(2000)}]}`;
    expect(verifyError(parseFile(merges))).toContain('document contains excessive aliasing');
  });
});
