import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { plainJson } from '../../../src/base/plain-value.js';
import { rowWithObjects, yamlEntryText } from '../../../src/cli/wal/entry-documents.js';
import { entryJson } from '../../../src/cli/wal/entry-rows.js';
import { Request } from '../../../src/protocol/proto/gen/etcdserverpb/etcdserver.js';
import { InternalRaftRequest } from '../../../src/protocol/proto/gen/etcdserverpb/raft_internal.js';
import {
  markedValue,
  SecretValue,
  shownContent,
} from '../../../src/tools/decoding/secret-value.js';
import { decodeEntryContent } from '../../../src/tools/wal/decode-entry.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { cborSecret, jsonSecret, protobufSecret, reveals } from '../../support/stored-secrets.js';

const PASSWORD = 'hunter2-hunter2';
const KEY = '/registry/secrets/shop/db';
const isMarked = (key: string, value: string | Buffer): boolean =>
  markedValue(Buffer.from(key), Buffer.from(value)) instanceof SecretValue;

describe.each([protobufSecret, jsonSecret, cborSecret])('%o', (stored) => {
  const value = stored('db', PASSWORD);

  it('is marked under any key, and does not print', () => {
    const marked = markedValue(Buffer.from('/copy'), value);
    expect(marked).toBeInstanceOf(SecretValue);
    expect(`${marked} ${JSON.stringify(marked)} ${inspect(marked)}`).toBe('*** "***" ***');
  });

  it('stays hidden whichever byte is damaged', () => {
    const leaks: string[] = [];
    for (let at = 0; at < value.length; at++) {
      const old = value[at] ?? 0;
      const flips = [0, 1, 2, 3, 4, 5, 6, 7].map((bit) => old ^ (1 << bit));
      for (const byte of [0, 0x0a, 0x12, 0x22, 0x7f, ...flips]) {
        const damaged = Buffer.from(value).fill(byte, at, at + 1);
        const shown = shownContent(Buffer.from(KEY), damaged);
        const text = Buffer.isBuffer(shown) ? `${shown}` : shown.kind + plainJson(shown.object);
        if (reveals(text, PASSWORD) || !isMarked(KEY, damaged)) leaks.push(`${at} ${byte} ${text}`);
      }
    }
    expect(leaks).toEqual([]);
  });

  it('is marked in a registry with any prefix if its beginning is lost', () => {
    for (const lost of [1, 32])
      expect(isMarked('/tenant/secrets/shop/db', Buffer.from(value).fill(0, 0, lost))).toBe(true);
  });
});

it.each([
  ['/app/secrets/prod/db', 'a Secret of another program'],
  ['/app/secrets/prod/db', '{"password":"x"}'],
  ['/registry/events/shop/e', jsonObject('v1', 'Event', { involvedObject: { kind: 'Secret' } })],
  [KEY, 'k8s:enc:aescbc:v1:key1:sealed'],
  [KEY, ''],
])('does not mark %s with %s', (key, value) => {
  expect(isMarked(key, value)).toBe(false);
});

const v2 = Request.create({
  Method: 'PUT',
  Path: `/1${KEY}`,
  Val: `${jsonSecret('db', PASSWORD)}`,
});
it.each([
  [
    'a request of the v2 API',
    InternalRaftRequest.encode(InternalRaftRequest.create({ v2 })).finish(),
  ],
  ['an entry that cannot be decoded', Buffer.concat([Buffer.of(7), jsonSecret('db', PASSWORD)])],
])('%s shows a Secret only on request', (_, data) => {
  const entry = { type: 0, term: 1, index: 7, data } as const;
  const content = decodeEntryContent(entry);
  const texts = [yamlEntryText({})(entry, content), rowWithObjects({}, false)(entry, content)];
  expect(reveals(`${texts} ${entryJson(entry, content)}`, PASSWORD)).toBe(false);
  expect(`${entryJson(entry, content)}`).toContain('_encoding":"hidden"');
  expect(reveals(`${entryJson(entry, content, { showSecrets: true })}`, PASSWORD)).toBe(true);
});
