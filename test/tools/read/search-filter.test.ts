import { createCipheriv } from 'node:crypto';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { plainJson } from '../../../src/base/plain-value.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../../../src/tools/decoding/decode-value.js';
import { parseEncryptionConfig } from '../../../src/tools/decoding/encryption-config.js';
import { unescapedForms } from '../../../src/tools/decoding/json-escapes.js';
import * as secretValue from '../../../src/tools/decoding/secret-value.js';
import * as boundedPattern from '../../../src/tools/read/bounded-pattern.js';
import { compilePattern, escapedText } from '../../../src/tools/read/bounded-pattern.js';
import { requiredLiterals } from '../../../src/tools/read/pattern-literals.js';
import { type SearchOptions, searchKeys } from '../../../src/tools/read/search-keys.js';
import type { BytesFilter, KeySource } from '../../../src/tools/sources/source.js';
import { jsonObject, kubernetesObjects } from '../../support/kubernetes-objects.js';
import { SEED } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { cborSecret, jsonSecret, message, protobufSecret } from '../../support/stored-secrets.js';

afterEach(() => vi.restoreAllMocks());

const random = seededRandom(SEED);
const pick = <T>(items: readonly T[]): T => items[random.integer(items.length)] as T;
const word = (): string => Array.from({ length: 9 }, () => pick([...'abkKsSxyz-/<7'])).join('');

const AES_KEY = Buffer.alloc(32, 1);
const decryption = parseEncryptionConfig({
  kind: 'EncryptionConfiguration',
  apiVersion: 'apiserver.config.k8s.io/v1',
  resources: [
    {
      resources: ['secrets'],
      providers: [{ aescbc: { keys: [{ name: 'one', secret: AES_KEY.toString('base64') }] } }],
    },
  ],
});

function encrypted(plain: Buffer): Buffer {
  const iv = random.bytes(16);
  const cipher = createCipheriv('aes-256-cbc', AES_KEY, iv);
  const parts = [iv, cipher.update(plain), cipher.final()];
  return Buffer.concat([Buffer.from('k8s:enc:aescbc:v1:one:'), ...parts]);
}

function protobuf(apiVersion: string, kind: string, raw: string | Buffer, format = ''): Buffer {
  const type = message([1, apiVersion], [2, kind]);
  return Buffer.concat([Buffer.from('k8s\0'), message([1, type], [2, raw], [4, format])]);
}

/** Returns one value for each way in which the searched text differs from the stored bytes. */
function generatedValues(): (string | Buffer)[] {
  const binary = () => Buffer.concat([Buffer.of(0xff), random.bytes(3 + random.integer(9))]);
  const widget = (spec: unknown) => jsonObject('a/v1', 'Widget', { spec });
  const escaped = (json: string) =>
    json.replace(/[xz<]/g, (each) => `\\u00${each.charCodeAt(0).toString(16)}`);
  const revision = (json: string) =>
    protobuf('apps/v1', 'ControllerRevision', message([2, message([1, json])]));
  const time = message([1, message([8, Buffer.of(8, ...random.bytes(4).map((b) => b | 128), 5)])]);
  const cbor = cborSecret('web', word());
  return [
    `${word()} ${word()}\n${word()}.${word()}`,
    `${word()}\u212a\u017f ä ${word()}`,
    Buffer.concat([binary(), Buffer.from(word()), binary()]),
    JSON.stringify({ name: word() }),
    escaped(JSON.stringify([word(), `${word()}"${word()}\n${word()}`])),
    ` ${JSON.stringify(JSON.stringify({ url: `${word()}/${word()}` }).replaceAll('/', '\\/'))}`,
    `name = ${JSON.stringify(`${word()}"${word()}\\${word()}`)}`,
    protobuf('v1', 'ConfigMap', message([2, message([1, 'file'], [2, escaped(`"${word()}"`)])])),
    widget({ [word()]: [word(), `${word()}\n"${word()}\\`], none: {}, is: true }),
    escaped(widget(word())),
    widget(`${word()}/${word()}`).replaceAll('/', '\\/'),
    widget(0).replace('0', '[12e3,1.50E30,1e999]'),
    jsonObject('v1', 'ConfigMap', { binaryData: { file: btoa(word()) } }),
    jsonObject('v1', 'Secret', { data: { file: btoa(word()) } }),
    protobuf(
      'v1',
      'Secret',
      jsonObject('v1', 'Secret', { data: { file: btoa(word()) } }),
      'application/json',
    ),
    protobuf('v1', 'ConfigMap', message([3, message([1, word()], [2, binary()])])),
    protobuf('v1', 'ConfigMap', message([99, binary()])),
    protobuf('v1', 'Pod', time),
    protobuf('v9', 'Unknown', message([1, word()], [2, binary()], [3, message([1, binary()])])),
    revision(escaped(JSON.stringify({ spec: word() }))),
    revision(`{"spec":"${word()}\\/${word()}"}`),
    protobufSecret('web', word()),
    jsonSecret('web', word()),
    cbor,
    encrypted(protobufSecret('web', word())),
    Buffer.concat([Buffer.alloc(8), Buffer.from(word())]),
  ];
}

function keyValueOf(value: string | Buffer, directory = pick(['secrets', 'things'])): KeyValue {
  const key = Buffer.from(`/registry/${directory}/shop/${word().replaceAll('/', '')}`);
  return KeyValue.create({ key, value: Buffer.from(value), modRevision: 2 });
}

function damaged(value: string | Buffer): Buffer {
  const bytes = Buffer.from(value);
  bytes[random.integer(bytes.length)] = random.integer(256);
  return random.integer(2) === 0 ? bytes : bytes.subarray(0, random.integer(bytes.length));
}

/** Returns all that a search finds and reports, in a source that applies filters as a file does. */
async function search(all: readonly KeyValue[], options: SearchOptions, isFile = true) {
  const kept = ({ filter }: { filter?: BytesFilter }) =>
    all.filter(({ key, value }) => !isFile || (filter?.(key, value) ?? true));
  const source = {
    revisions: async () => ({ current: 2, compacted: 0 }),
    page: async (request: object) => ({ revision: 2, keyValues: kept(request) }),
    async *changes(request: object) {
      yield kept(request).map((keyValue) => ({ isDelete: false, keyValue }));
    },
  } as unknown as KeySource;
  const [matches, unsearched] = [[] as { key: string; lines: string[] }[], [] as string[]];
  const onUnsearched: SearchOptions['onUnsearched'] = ({ reason }) => void unsearched.push(reason);
  for await (const batch of searchKeys(source, { ...options, onUnsearched })) {
    for (const { keyValue, lines } of batch)
      matches.push({ key: `${keyValue.key}`, lines: lines.map(({ text }) => text) });
  }
  return { matches, unsearched };
}

/** Returns texts that a search of a value looks at. */
async function textsOf(keyValue: KeyValue): Promise<string[]> {
  const { key, value } = keyValue;
  const texts = [`${key}`, `${value}`, ...unescapedForms(`${value}`)];
  for (const decoding of [{}, { showSecrets: true, decryption }]) {
    const { matches } = await search([keyValue], { pattern: '.+', decoding });
    const { object = {} } = decodeValue(key, value, decoding) ?? {};
    texts.push(...matches.flatMap(({ lines }) => lines), plainJson(object));
  }
  return texts;
}

/** Returns a pattern that most often matches a part of a text. */
function patternFor(text: string): string {
  const characters = [...text];
  const end = characters.length - pick([0, random.integer(characters.length)]);
  const parts = characters.slice(Math.max(0, end - 1 - random.integer(10)), end).map((each) => {
    const plain = escapedText(each);
    if (random.integer(8) > 0) return plain;
    const code = (each.codePointAt(0) ?? 0).toString(16);
    const extras = ['q?', 'q*', 'q{0,2}', '(qq|)', '(?!qq)', '[(|\\]]?', '\\(?', '\\p{Lo}?'];
    const others = ['.', `${plain}+`, `[q${plain}]`, `\\u{${code}}`, plain.toUpperCase()];
    return pick([...others, ...extras.map((extra) => plain + extra)]);
  });
  return pick(['', '', '', 'qqq|']) + parts.join('') + pick(['', '', '', '|qqq']);
}

describe('the test of bytes before a search', () => {
  it('changes neither the matches nor what is reported as not searched', async () => {
    // The limit of CPU time starts a thread for each of the thousands of searches.
    vi.spyOn(boundedPattern, 'matchAll').mockImplementation((items, match) => items.map(match));
    const stored = kubernetesObjects().map(({ value }) => Buffer.from(value, 'base64'));
    let found = 0;
    for (let round = 0; round < 8; round++) {
      const values = [...generatedValues(), pick(stored)];
      for (const value of [
        ...values,
        ...values.filter(() => random.integer(3) === 0).map(damaged),
      ]) {
        const keyValue = keyValueOf(value);
        const texts = await textsOf(keyValue);
        for (let count = 0; count < 16; count++) {
          const options: SearchOptions = {
            pattern: patternFor(pick(texts)),
            ignoresCase: pick([false, true]),
            within: pick(['both', 'values'] as const),
            skipsSecrets: random.integer(4) === 0,
            history: pick([undefined, {}]),
            decoding: pick([{}, { decryption }, { showSecrets: true, decryption }]),
          };
          // A group matches the same, and has no literals to test for.
          const grouped = { ...options, pattern: `(?:${options.pattern})` };
          expect(requiredLiterals(compilePattern(grouped))).toEqual([[]]);
          const expected = await search([keyValue], grouped);
          const context = `${options.pattern} in ${keyValue.value.toString('base64')}`;
          expect(await search([keyValue], options), context).toEqual(expected);
          found += expected.matches.length;
        }
      }
    }
    expect(found).toBeGreaterThan(1000);
  });

  it('finds the letters that only Unicode folds to ASCII', async () => {
    const options = { pattern: 'masks\\p{L}?', ignoresCase: true };
    expect((await search([keyValueOf('ma\u017f\u212as')], options)).matches).toHaveLength(1);
  });

  it.each<[string, SearchOptions]>([
    ['a text', { pattern: 'needle-in' }],
    ['a field, in any case', { pattern: 'DATA.file: needle', isLiteral: true, ignoresCase: true }],
    ['alternatives', { pattern: 'needle-\\w+$|haystack' }],
    ['the history', { pattern: 'needle', history: {} }],
    ['the web page', { pattern: 'needle', skipsSecrets: true }],
  ])('decodes only the value that matches, for %s', async (_, options) => {
    const configMap = (text: string) =>
      protobuf('v1', 'ConfigMap', message([2, message([1, 'file'], [2, text])]));
    const others = [configMap('hay'), jsonObject('a/v1', 'Widget'), 'hay'];
    const all = [...others, configMap('needle-in')].map((value) => keyValueOf(value, 'things'));
    const shownContent = vi.spyOn(secretValue, 'shownContent');
    expect((await search(all, options, false)).matches).toHaveLength(1);
    expect(shownContent).toHaveBeenCalledTimes(1);
  });

  it('shows a selection the keys that cannot match', async () => {
    const isWanted = vi.fn(() => true);
    await search([keyValueOf('hay')], { pattern: 'needle', isWanted });
    expect(isWanted).toHaveBeenCalledTimes(1);
  });
});
