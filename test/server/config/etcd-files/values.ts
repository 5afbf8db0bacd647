import type { AcceptedFile } from './file-settings.js';

/**
 * Files that show how etcd reads values: booleans, numbers, strings, nulls, and lists written as
 * strings.
 */
export const VALUE_FILES: readonly AcceptedFile[] = [
  [
    'yes, no, on and off',
    'strict-reconfig-check: no\npre-vote: off\nforce-new-cluster: yes\nclient-transport-security: {client-cert-auth: on, auto-tls: N}\npeer-transport-security: {client-cert-auth: Y, auto-tls: ON}\n',
    {
      'client-cert-auth': true,
      'force-new-cluster': true,
      'peer-auto-tls': true,
      'peer-client-cert-auth': true,
      'pre-vote': false,
      'strict-reconfig-check': false,
    },
  ],
  [
    'True and FALSE',
    'force-new-cluster: True\npre-vote: FALSE\n',
    { 'force-new-cluster': true, 'pre-vote': false },
  ],
  ['a boolean with a tag', 'force-new-cluster: !!bool "yes"', { 'force-new-cluster': true }],
  ['an octal number', 'heartbeat-interval: 010\n', { 'heartbeat-interval': 8 }],
  ['an octal number of YAML 1.2', 'heartbeat-interval: 0o20\n', { 'heartbeat-interval': 16 }],
  [
    'a number with a leading zero that is not octal',
    'heartbeat-interval: 089\n',
    { 'heartbeat-interval': 89 },
  ],
  [
    'hexadecimal and binary numbers',
    'heartbeat-interval: 0x20\nmax-wals: 0b11\n',
    { 'heartbeat-interval': 32, 'max-wals': 3 },
  ],
  [
    'underscores',
    'quota-backend-bytes: 8_589_934_592\nelection-timeout: 2_000\n',
    { 'election-timeout': 2000, 'quota-backend-bytes': 8589934592 },
  ],
  ['a plus sign', 'quota-backend-bytes: +5\n', { 'quota-backend-bytes': 5 }],
  [
    'a whole number as float',
    'heartbeat-interval: 50.0\nelection-timeout: 1e3\nmax-wals: 7.\n',
    { 'heartbeat-interval': 50, 'max-wals': 7 },
  ],
  ['a quoted number with a tag', 'heartbeat-interval: !!int "50"\n', { 'heartbeat-interval': 50 }],
  ['the largest number', 'max-concurrent-streams: 4294967295\n', {}],
  ['a negative quota', 'quota-backend-bytes: -1\n', { 'quota-backend-bytes': -1 }],
  [
    'a duration in nanoseconds',
    'grpc-keepalive-min-time: 7_000_000_000\n',
    { 'grpc-keepalive-min-time': 7000 },
  ],
  [
    'a date as text',
    'name: 2024-01-01\n',
    {
      'data-dir': '2024-01-01.etcd',
      'initial-cluster': '2024-01-01=http://localhost:2380',
      name: '2024-01-01',
    },
  ],
  [
    'a time as text',
    'name: 2024-01-01T10:00:00Z\n',
    {
      'data-dir': '2024-01-01T10:00:00Z.etcd',
      'initial-cluster': '2024-01-01T10:00:00Z=http://localhost:2380',
      name: '2024-01-01T10:00:00Z',
    },
  ],
  [
    'base 60 as text',
    'name: 1:30\n',
    { 'data-dir': '1:30.etcd', 'initial-cluster': '1:30=http://localhost:2380', name: '1:30' },
  ],
  [
    'a quoted number as text',
    'initial-cluster-token: \'0123\'\nname: "007"\n',
    {
      'data-dir': '007.etcd',
      'initial-cluster': '007=http://localhost:2380',
      'initial-cluster-token': '0123',
      name: '007',
    },
  ],
  [
    'a number with the tag of a text',
    'initial-cluster-token: !!str 0123\n',
    { 'initial-cluster-token': '0123' },
  ],
  [
    'a quoted boolean as text',
    'name: "yes"\nwal-dir: "no"\n',
    {
      'data-dir': 'yes.etcd',
      'initial-cluster': 'yes=http://localhost:2380',
      name: 'yes',
      'wal-dir': 'no',
    },
  ],
  [
    'a text with an unknown tag',
    'name: !host m\n',
    { 'data-dir': 'm.etcd', 'initial-cluster': 'm=http://localhost:2380', name: 'm' },
  ],
  [
    'a text in base64',
    'name: !!binary bTE=\n',
    { 'data-dir': 'm1.etcd', 'initial-cluster': 'm1=http://localhost:2380', name: 'm1' },
  ],
  [
    'null and its spellings',
    'name: ~\nwal-dir: null\nheartbeat-interval: Null\ninitial-cluster-token: NULL\nclient-transport-security:\nlog-outputs: ~\n',
    {},
  ],
  [
    'empty texts',
    'name: m\ninitial-cluster-token: ""\nlisten-client-urls: ""\ninitial-cluster-state: ""\n',
    {
      'data-dir': 'm.etcd',
      'initial-cluster': 'm=http://localhost:2380',
      'initial-cluster-token': '',
      name: 'm',
    },
  ],
  [
    'a quoted null',
    'name: "null"\n',
    { 'data-dir': 'null.etcd', 'initial-cluster': 'null=http://localhost:2380', name: 'null' },
  ],
  [
    'block texts',
    'name: |-\n  m\nlisten-client-urls: >-\n  http://127.0.0.1:1,\n  http://127.0.0.1:2\n',
    {
      'data-dir': 'm.etcd',
      'initial-cluster': 'm=http://localhost:2380',
      'listen-client-urls': ['http://127.0.0.1:1', 'http://127.0.0.1:2'],
      name: 'm',
    },
  ],
  [
    'a text on two lines',
    'initial-cluster-token: one\n  two\n',
    { 'initial-cluster-token': 'one two' },
  ],
  [
    'escapes',
    'initial-cluster-token: "\\x41\\u00e9\\t"\n',
    { 'initial-cluster-token': 'A\u00e9\t' },
  ],
  ['single quotes', "initial-cluster-token: 'it''s'\n", { 'initial-cluster-token': "it's" }],
  ['a hash within a text', 'initial-cluster-token: a#b #c\n', { 'initial-cluster-token': 'a#b' }],
  [
    'commas in URLs',
    'listen-client-urls: http://127.0.0.1:2, http://127.0.0.1:1\nadvertise-client-urls: http://h:1\n',
    {
      'advertise-client-urls': ['http://h:1'],
      'listen-client-urls': ['http://127.0.0.1:1', 'http://127.0.0.1:2'],
    },
  ],
  [
    'host names',
    'host-whitelist: b,a\ncors: http://a:1,http://b:2\n',
    { cors: ['http://a:1', 'http://b:2'], 'host-whitelist': ['a', 'b'] },
  ],
];
