import { describe, expect, it } from 'vitest';
import { toYaml } from '../../../src/base/yaml.js';
import { BinaryWriter } from '../../../src/protocol/proto/wire/writer.js';
import { decodeValue } from '../../../src/tools/decoding/decode-value.js';
import { kubernetesObjects } from '../../support/kubernetes-objects.js';

const fixtures = kubernetesObjects();
const KEY = Buffer.from('/registry/x/default/a');

function stored(kind: string): Buffer {
  const fixture = fixtures.find((each) => each.kind === kind);
  return Buffer.from(fixture?.value ?? '', 'base64');
}

/**
 * Encodes an object as an API server stores it: the message is wrapped in an envelope that names
 * the type.
 */
function envelope(apiVersion: string, kind: string, raw: Uint8Array): Buffer {
  const meta = new BinaryWriter().uint32(10).string(apiVersion).uint32(18).string(kind).finish();
  const body = new BinaryWriter().uint32(10).bytes(meta).uint32(18).bytes(raw).finish();
  return Buffer.concat([Buffer.from('k8s\0'), body]);
}

describe('an object that Kubernetes stored', () => {
  it.each(fixtures)(
    'is shown as the YAML that its own library prints: $kind',
    ({ value, yaml }) => {
      const decoded = decodeValue(KEY, Buffer.from(value, 'base64'), { showSecrets: true });
      expect(decoded?.damage).toBeUndefined();
      expect(toYaml(decoded?.object ?? null)).toBe(yaml);
    },
  );

  it('is shown with its API version and kind', () => {
    const { storage, apiVersion, kind } = decodeValue(KEY, stored('apps/v1 Deployment')) ?? {};
    expect({ storage, apiVersion, kind }).toEqual({
      storage: 'protobuf',
      apiVersion: 'apps/v1',
      kind: 'Deployment',
    });
  });

  it('is shown by field number if its type is unknown', () => {
    const inner = new BinaryWriter().uint32(10).string('name').uint32(16).int64(-5n).finish();
    const raw = new BinaryWriter().uint32(10).bytes(inner).uint32(18).string('a').uint32(18);
    const value = envelope('example.com/v9', 'Gadget', raw.string('b').finish());
    expect(toYaml(decodeValue(KEY, value)?.object ?? null)).toBe(
      '"1":\n  "1": name\n  "2": -5\n"2":\n- a\n- b\napiVersion: example.com/v9\nkind: Gadget\n',
    );
  });

  it('shows unknown fields of a known type by their numbers', () => {
    const raw = new BinaryWriter().uint32(8000).int64(7n).finish();
    expect(decodeValue(KEY, envelope('v1', 'ServiceAccount', raw))?.object).toEqual({
      kind: 'ServiceAccount',
      apiVersion: 'v1',
      metadata: {},
      1000: 7,
    });
  });
});

describe('a custom resource', () => {
  it('is shown as it is, with all digits of its numbers', () => {
    const text =
      '{"apiVersion":"example.com/v1","kind":"Widget","id":18446744073709551615,"a":[1.5]}\n';
    const decoded = decodeValue(KEY, Buffer.from(text));
    expect(decoded).toMatchObject({ storage: 'json', kind: 'Widget', damage: undefined });
    expect(decoded?.object.id).toBe(18446744073709551615n);
    expect(decoded?.object.a).toEqual([1.5]);
  });

  it('is shown up to the point where it is damaged', () => {
    const text = '{"apiVersion":"example.com/v1","kind":"Widget","ü":[{"a":"cut';
    const decoded = decodeValue(KEY, Buffer.from(text));
    expect(decoded?.object.ü).toEqual([{ a: 'cut' }]);
    expect(decoded?.damage).toBe(`damaged JSON at byte ${Buffer.byteLength(text)}`);
  });
});

it('JSON with too many levels is shown as far as possible', () => {
  const deep = '['.repeat(100_000) + ']'.repeat(100_000);
  const decoded = decodeValue(KEY, Buffer.from(`{"apiVersion":"v1","kind":"A","a":${deep}}`));
  expect(decoded?.damage).toBe('more than 1000 levels at byte 1033');
  expect(toYaml(decoded?.object ?? null)).toContain('- - - -');
});

it.each([
  ['text', 'text'],
  ['JSON without a kind', '{"apiVersion":"v1"}'],
])('%s is not a Kubernetes object', (_name, text) => {
  expect(decodeValue(KEY, Buffer.from(text))).toBeUndefined();
});

it('an encrypted value shows its provider and the name of its encryption key', () => {
  const value = Buffer.from('k8s:enc:aescbc:v1:key1:\x00\xff secret', 'latin1');
  expect(decodeValue(KEY, value)?.object).toEqual({
    encrypted: { provider: 'aescbc', version: 'v1', key: 'key1' },
  });
});

it.each([
  ['aescbc', 'aescbckey-2027-01-10T07:05:11Z', 'x:y:'.padEnd(48, '\xff')],
  ['aescbc', 'team:2', 'x:'.padEnd(48, '\xff')],
  ['secretbox', 'secretboxkey-2027-01-10T07:05:11+01:00', 'x:\xff'],
  ['aesgcm', 'key1', 'x:\xff'],
  ['kms', 'arn:aws:kms', '\x00\x20x:'],
])('the name of the %s key %s ends where its data begins', (provider, key, data) => {
  const value = Buffer.from(`k8s:enc:${provider}:v1:${key}:${data}`, 'latin1');
  expect(decodeValue(KEY, value)?.object).toEqual({ encrypted: { provider, version: 'v1', key } });
});

describe('damaged values', () => {
  it('are decoded up to the damage, and the position of the damage is reported', () => {
    const value = stored('v1 Pod');
    const whole = Object.keys(decodeValue(KEY, value)?.object ?? {}).length;
    for (let length = 30; length < value.length; length += 7) {
      const decoded = decodeValue(KEY, value.subarray(0, length));
      expect(decoded?.damage, `length ${length}`).toMatch(
        new RegExp(`^truncated (field|varint) at byte ${length}$`),
      );
      expect(Object.keys(decoded?.object ?? {}).length).toBeLessThanOrEqual(whole);
    }
  });

  it('can be decoded, whichever byte is wrong', () => {
    const value = stored('v1 Service');
    for (let at = 4; at < value.length; at++) {
      const damaged = Buffer.from(value);
      damaged[at] = (damaged[at] ?? 0) ^ 0xff;
      expect(toYaml(decodeValue(KEY, damaged)?.object ?? null)).toContain('kind: ');
    }
  });
});

describe('a Secret', () => {
  const password = 'correct horse battery staple';
  const copy = `{"data":{"password":"${Buffer.from(password).toString('base64')}"}}`;
  const json = (kind: string) =>
    JSON.stringify({
      kind,
      apiVersion: 'v1',
      metadata: {
        name: 'login',
        annotations: { 'kubectl.kubernetes.io/last-applied-configuration': copy, owner: 'web' },
      },
      data: { password: Buffer.from(password).toString('base64') },
      stringData: { user: password },
      type: 'Opaque',
    });
  const secretKey = Buffer.from('/registry/secrets/default/login');
  const shows = (value: Buffer) => {
    const yaml = toYaml(decodeValue(secretKey, value)?.object ?? null);
    return yaml.includes(password) || yaml.includes(copy.slice(21, 40));
  };

  it('shows sizes instead of its contents, including the copies in its annotations', () => {
    expect(decodeValue(KEY, Buffer.from(json('Secret')))?.object).toEqual({
      kind: 'Secret',
      apiVersion: 'v1',
      metadata: {
        name: 'login',
        annotations: {
          'kubectl.kubernetes.io/last-applied-configuration': `<hidden, ${copy.length} bytes>`,
          owner: '<hidden, 3 bytes>',
        },
      },
      data: { password: '<hidden, 28 bytes>' },
      stringData: { user: '<hidden, 28 bytes>' },
      type: 'Opaque',
    });
  });

  it('shows its contents on request', () => {
    const { object } = decodeValue(KEY, Buffer.from(json('Secret')), { showSecrets: true }) ?? {};
    expect(object?.stringData).toEqual({ user: password });
  });

  it('hides its contents even if it is truncated or its type cannot be read', () => {
    const entry = new BinaryWriter().uint32(10).string('password').uint32(18).string(password);
    const value = envelope(
      'v1',
      'Secret',
      new BinaryWriter().uint32(18).bytes(entry.finish()).finish(),
    );
    expect(shows(value)).toBe(false);
    for (let length = 4; length < value.length; length++) {
      expect(shows(value.subarray(0, length)), `length ${length}`).toBe(false);
    }
    expect(shows(Buffer.from(value.toString('latin1').replace('Secret', 'Sxcret'), 'latin1'))).toBe(
      false,
    );
    const text = json('Secret');
    for (let length = 1; length < text.length; length++) {
      const value = Buffer.from(text.slice(0, length));
      expect(decodeValue(secretKey, value)?.damage, `length ${length}`).toBeDefined();
      expect(shows(value), `length ${length}`).toBe(false);
    }
  });
});
