import { expect, it } from 'vitest';
import { contentDiff } from '../../../src/cli/output/change-text.js';
import { shownValue } from '../../../src/cli/output/shown-value.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';

const key = Buffer.from('/registry/secrets/shop/db');
const TOKEN = 'made-up-token';

function secret(metadata: object, token = TOKEN): Buffer {
  const data = { token: btoa(token), user: btoa('web') };
  return Buffer.from(JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata, data }));
}

it.each([
  { annotations: { 'openshift.io/token-secret.value': TOKEN } },
  { annotations: { 'example.com/previous': `${TOKEN.slice(0, 9)}before` } },
  { annotations: { 'meta.helm.sh/release-name': `of ${TOKEN}` } },
  { annotations: [TOKEN] },
  { labels: { copy: TOKEN } },
  { future: TOKEN },
])('hides what the metadata %j holds', (metadata) => {
  expect(shownValue(key, secret(metadata))).not.toContain('made-up');
  expect(shownValue(key, secret(metadata), 'auto', { showSecrets: true })).toContain('made-up');
});

it('shows labels, and annotations that name other objects', () => {
  const annotations = { 'kubernetes.io/service-account.name': 'operator' };
  expect(shownValue(key, secret({ annotations, labels: { app: 'web' } }))).toMatch(
    /service-account.name: operator\n.*app: web/s,
  );
});

it('a diff marks each hidden part that has changed, though its size has not', () => {
  const version = (v: string, token: string) => ({
    ...KeyValue.decode(Buffer.alloc(0)),
    key,
    value: secret({ labels: { v }, annotations: { note: v, same: 'x' } }, token),
  });
  const lines = contentDiff(version('a', 'aaaaaa'), version('b', 'bbbbbb'), {});
  expect(lines.filter((line) => line.startsWith('+'))).toEqual([
    '+  token: <hidden, 6 bytes, changed>',
    '+    note: <hidden, 1 bytes, changed>',
    '+    v: b',
  ]);
});
