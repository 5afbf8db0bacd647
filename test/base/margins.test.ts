import { expect, it } from 'vitest';
import { allocateWithMargins } from '../../src/base/margins.js';
import {
  decodeInternalRaftRequest,
  encodeInternalRequest,
} from '../../src/protocol/proto/hot/internal-request.js';

it.each(['put', 'authUserAdd'] as const)(
  'only the first %s entry that fits uses the margins of its request',
  (kind) => {
    const request = allocateWithMargins(100_000).fill('request');
    const expected = Buffer.from(request);
    const headers = ['long'.repeat(100), 'first', 'second'].map((username) => ({
      id: 7n,
      username,
      authRevision: 3,
    }));
    const entries = headers.map((header) => encodeInternalRequest(header, kind, request));
    expect(entries.map(({ buffer }) => buffer === request.buffer)).toEqual([false, true, false]);
    const decoded = entries.map(decodeInternalRaftRequest);
    expect(decoded.map(({ header }) => header)).toEqual(headers);
    for (const entry of decoded)
      expect([entry.kind, entry.request.equals(expected)]).toEqual([kind, true]);
  },
);
