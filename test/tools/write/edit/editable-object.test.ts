import { describe, expect, it } from 'vitest';
import { EMPTY_BYTES } from '../../../../src/base/bytes.js';
import { Secret } from '../../../../src/base/secret.js';
import { toYaml } from '../../../../src/base/yaml.js';
import { decodeValue } from '../../../../src/tools/decoding/decode-value.js';
import { ProviderKeys } from '../../../../src/tools/decoding/decryption-keys.js';
import { encodeMessage } from '../../../../src/tools/decoding/encode-message.js';
import { typeOfKind } from '../../../../src/tools/decoding/schema.js';
import { typedMessage } from '../../../../src/tools/decoding/typed-message.js';
import { Damage } from '../../../../src/tools/decoding/wire-fields.js';
import { editableValue } from '../../../../src/tools/write/edit/editable-value.js';
import { encrypted, SECRET, stored } from '../../../commands/kubernetes/support.js';
import { kubernetesObjects } from '../../../support/kubernetes-objects.js';

const KEY = Buffer.from('/registry/things/a/b');
const OPEN = { showSecrets: true };
const OBJECTS = kubernetesObjects().map(({ kind, value }) => ({
  kind,
  value: Buffer.from(value, 'base64'),
}));
const objectOf = (value: Buffer | undefined) =>
  decodeValue(KEY, value ?? EMPTY_BYTES, OPEN)?.object ?? {};

describe.each(OBJECTS)('a $kind that Kubernetes has stored', ({ value }) => {
  it('gets the same bytes when an edit is taken back', () => {
    const before = objectOf(value);
    const editable = editableValue(KEY, value, OPEN);
    expect(editable.valueFor(`# a comment\n${editable.text}`)).toBeUndefined();
    const wanted = { ...before, metadata: { ...(before.metadata as object), generateName: 'new' } };
    const edited = editable.valueFor(toYaml(wanted)) ?? EMPTY_BYTES;
    expect(objectOf(edited)).toEqual(wanted);
    const again = editableValue(KEY, edited, OPEN).valueFor(editable.text);
    expect(objectOf(again)).toEqual(before);
    if ('generateName' in (before.metadata as object)) expect(again).toEqual(value);
  });

  it('can be encoded from its text alone', () => {
    const { apiVersion, kind, ...body } = objectOf(value);
    const type = typeOfKind(String(apiVersion), String(kind)) ?? '';
    // Larger integers are only kept, not written.
    const small = JSON.parse(
      JSON.stringify(body, (_name, each) =>
        typeof each === 'bigint' || (typeof each === 'number' && Math.abs(each) >= 2 ** 31)
          ? 7
          : each,
      ),
    );
    const bytes = encodeMessage(type, small, EMPTY_BYTES);
    expect(typedMessage(type, bytes, { damage: new Damage(bytes) })).toEqual(small);
  });
});

describe('an edit', () => {
  const deployment =
    OBJECTS.find(({ kind }) => kind === 'apps/v1 Deployment')?.value ?? EMPTY_BYTES;
  const container = (members: object) => ({ template: { spec: { containers: [members] } } });

  it.each([
    [{ replicas: '3' }, 'spec.replicas must be an integer'],
    [{ replicas: 2 ** 32 }, 'spec.replicas must be an integer'],
    [{ replica: 3 }, 'unknown field spec.replica'],
    [container({ args: [1] }), 'containers[0].args[0] must be a string'],
    [container({ resources: { limits: { memory: '1GB' } } }), 'limits.memory must be a quantity'],
  ])('is refused with %j', (spec, message) => {
    const text = toYaml({ ...objectOf(deployment), spec: spec as never });
    expect(() => editableValue(KEY, deployment, {}).valueFor(text)).toThrow(message);
  });

  it('is refused if the object has a field of a later release', () => {
    const raw = Buffer.from([0xf8, 0x07, 1]);
    const value = Buffer.concat([
      Buffer.from('k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x03', 'latin1'),
      raw,
    ]);
    expect(() => editableValue(KEY, value, {})).toThrow('field 127 of core/v1.Pod');
  });

  it('of a custom resource keeps large numbers, and raises the generation', () => {
    const text = stored(
      'Widget',
      'a/b',
      { spec: { big: 1, on: 'no', size: 1 } },
      { generation: 4 },
    );
    const editable = editableValue(KEY, Buffer.from(text.replace(':1', ':9007199254740993')), {});
    const edit = (from: string, to: string) => editable.valueFor(editable.text.replace(from, to));
    expect(`${edit('size: 1', 'size: 0644')}`).toMatch(
      /"generation":5,.*"spec":\{"big":9007199254740993,"on":"no","size":420\}/,
    );
    expect(() => edit('name: b', 'name: c')).toThrow('metadata.name cannot be changed');
    expect(() => edit('name: b', 'name: b\n  labels: {a: 1}')).toThrow('labels.a must be a string');
    expect(() => edit('size: 1', 'size: [')).toThrow('is not valid YAML');
  });

  it('of an encrypted Secret is encrypted, and needs the key and --show-secrets', () => {
    const value = encrypted(stored('Secret', 'a/b', { data: { word: btoa('old') } }));
    const decryption = new ProviderKeys([
      { provider: 'aescbc', name: 'one', secret: new Secret(SECRET) },
    ]);
    expect(() => editableValue(KEY, value, { ...OPEN, isRaw: true })).toThrow(
      'it needs the aescbc',
    );
    expect(() => editableValue(KEY, value, { decryption })).toThrow('--show-secrets');
    const editable = editableValue(KEY, value, { ...OPEN, decryption });
    const edited =
      editable.valueFor(editable.text.replace(btoa('old'), btoa('new'))) ?? EMPTY_BYTES;
    expect(edited.toString('latin1')).toMatch(/^k8s:enc:aescbc:v1:one:(?!.*Secret)/s);
    expect(decodeValue(KEY, edited, { ...OPEN, decryption })?.object.data).toEqual({
      word: btoa('new'),
    });
  });
});
