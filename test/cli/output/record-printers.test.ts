import { describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { isPrintable } from '../../../src/base/go-format.js';
import { createPrinter } from '../../../src/cli/output/create-printer.js';
import { type ByteEncoding, DEFAULT_BYTE_OPTIONS } from '../../../src/cli/output/encoding-flags.js';
import type { OutputFormat } from '../../../src/cli/output/output-format.js';
import {
  LeaseTimeToLiveResponse,
  Member,
  MemberListResponse,
  RangeResponse,
  ResponseHeader,
  TxnResponse,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Event, Event_EventType, KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { kubernetesObjects } from '../../support/kubernetes-objects.js';

const LEASE = 0x0123_4567_89ab_cdefn;
const BINARY = Buffer.from([0, 0xff, 0x1b]);

function printer(format: OutputFormat, encoding?: ByteEncoding) {
  const chosen =
    encoding === undefined
      ? {}
      : { keyEncoding: encoding, valueEncoding: encoding, isChosen: true };
  return createPrinter(format, false, { bytes: { ...DEFAULT_BYTE_OPTIONS, ...chosen } });
}

function stored(key: string, value: string | Buffer, lease = 0n): KeyValue {
  return KeyValue.create({
    key: Buffer.from(key),
    value: Buffer.from(value),
    createRevision: 2,
    modRevision: 3,
    version: 2,
    lease,
  });
}

const found = (...kvs: KeyValue[]) => RangeResponse.create({ kvs, count: kvs.length });

async function shown(format: OutputFormat, kvs: readonly KeyValue[], encoding?: ByteEncoding) {
  return (await printer(format, encoding)).get(found(...kvs)).toString();
}

describe('jsonl', () => {
  it('has one object per line, with text unencoded and lease ids in hexadecimal', async () => {
    expect(await shown('jsonl', [stored('a', 'b', LEASE), stored('ü', BINARY)])).toBe(
      '{"key":"a","value":"b","create_revision":2,"mod_revision":3,"version":2,"lease":"0123456789abcdef"}\n' +
        '{"key":"ü","value":"AP8b","value_encoding":"base64","create_revision":2,"mod_revision":3,"version":2}\n',
    );
  });

  it('escapes what a terminal could interpret, and loses nothing', async () => {
    const value = '\x1b[2J\x9b\u202e\n"';
    const line = await shown('jsonl', [stored('a', value)]);
    expect(isPrintable(line.trimEnd())).toBe(true);
    expect(JSON.parse(line).value).toBe(value);
  });

  it.each([
    ['hex', '00ff1b', 'hex'],
    ['base64', 'AP8b', 'base64'],
    ['text', '"\\x00\\xff\\x1b"', 'quoted'],
  ] as const)('has the encoding %s', async (encoding, value, name) => {
    const record = JSON.parse(await shown('jsonl', [stored('a', BINARY)], encoding));
    expect(record).toMatchObject({ value, value_encoding: name });
  });

  it('has the type and the previous value of an event', async () => {
    const event = Event.create({
      type: Event_EventType.DELETE,
      kv: KeyValue.create({ key: Buffer.from('a'), modRevision: 9 }),
      prevKv: stored('a', 'old'),
    });
    const update = { ...NO_EVENTS, events: [event] };
    const line = (await printer('jsonl')).watch(update).toString();
    expect(JSON.parse(line)).toEqual({
      type: 'DELETE',
      key: 'a',
      mod_revision: 9,
      prev_value: 'old',
      prev_create_revision: 2,
      prev_mod_revision: 3,
      prev_version: 2,
    });
    expect((await printer('jsonl')).watchProgress(12).toString()).toBe(
      '{"type":"PROGRESS","mod_revision":12}\n',
    );
  });

  it('keeps the structure of other etcd responses, with readable keys and exact ids', async () => {
    const range = { $case: 'responseRange' as const, value: found(stored('a', 'b', LEASE)) };
    const response = TxnResponse.create({
      header: ResponseHeader.create({ clusterId: 2n ** 64n - 1n, revision: 5 }),
      succeeded: true,
      responses: [{ response: range }],
    });
    expect(JSON.parse((await printer('jsonl')).txn(response).toString())).toMatchObject({
      header: { cluster_id: 'ffffffffffffffff', revision: 5 },
      responses: [
        { Response: { response_range: { kvs: [{ key: 'a', lease: '0123456789abcdef' }] } } },
      ],
    });
    const lease = LeaseTimeToLiveResponse.create({
      ID: LEASE,
      TTL: 5,
      keys: [Buffer.from('k'), BINARY],
    });
    expect((await printer('jsonl')).leaseTimeToLive(lease, true).toString()).toBe(
      '{"id":"0123456789abcdef","ttl":5,"granted_ttl":0,"keys":["k","\\"\\\\x00\\\\xff\\\\x1b\\""]}\n',
    );
  });
});

const NO_EVENTS = {
  header: undefined,
  events: [],
  compactRevision: 0,
  canceled: false,
  created: false,
  cancelReason: '',
  error: undefined,
};

describe('yaml', () => {
  it('has a document for each key', async () => {
    const text = await shown('yaml', [stored('a', 'x\ny\n'), stored('b', BINARY)]);
    expect(text).toMatch(/^key: a\nvalue: \|\n {2}x\n {2}y\ncreate_revision: 2\n/);
    expect(parseAllDocuments(text).map((document) => document.toJS().key)).toEqual(['a', 'b']);
  });

  it('has decoded Kubernetes values', async () => {
    const [{ value, yaml } = { value: '', yaml: '' }] = kubernetesObjects();
    const text = await shown('yaml', [stored('/registry/x', Buffer.from(value, 'base64'))]);
    expect(parse(text).value).toEqual(parse(yaml));
  });
});

describe('csv', () => {
  const cells = async (value: string | Buffer) => {
    const text = await shown('csv', [stored('k', value)]);
    return text.slice(text.indexOf('\n') + 1).replace(/,2,3,2,,.*\n$/, '');
  };

  it('starts with the names of the columns', async () => {
    expect(await shown('csv', [])).toBe(
      'key,value,create_revision,mod_revision,version,lease,key_encoding,value_encoding\n',
    );
  });

  it.each([
    ['=1+2', "k,'=1+2"],
    ['+1', "k,'+1"],
    ['@SUM(A1)', "k,'@SUM(A1)"],
    ["'a", "k,''a"],
    ['007', "k,'007"],
    ['1e5', "k,'1e5"],
    ['2026-01-02', "k,'2026-01-02"],
    ['MAR1', "k,'MAR1"],
    ['12', 'k,12'],
    ['a "b", c', 'k,"a ""b"", c"'],
    ['a\nb', 'k,"a\nb"'],
    ['\x1b[2J', 'k,G1sySg=='],
  ])('writes %j so that a spreadsheet neither runs nor changes it', async (value, expected) => {
    expect(await cells(value)).toBe(expected);
  });

  it('lists members with all their fields', async () => {
    const members = [
      Member.create({ ID: 2n ** 64n - 1n, peerURLs: ['http://a:1', 'http://b:1'] }),
      Member.create({ ID: 0x12e5n, name: 'n' }),
    ];
    const response = MemberListResponse.create({ members });
    expect((await printer('csv')).memberList(response).toString()).toBe(
      'id,name,peer_urls,client_urls,is_learner\n' +
        'ffffffffffffffff,,"http://a:1,http://b:1",,false\n' +
        "'12e5,n,,,false\n",
    );
  });
});

describe('raw', () => {
  it('has the bytes of one value and nothing else', async () => {
    const raw = await printer('raw');
    expect(raw.get(found(stored('a', BINARY)))).toEqual(BINARY);
    expect(raw.get(found()).length).toBe(0);
    expect(() => raw.get(found(stored('a', 'b'), stored('c', 'd')))).toThrow('there are 2 keys');
  });

  it('writes no binary data to a terminal', async () => {
    const raw = await createPrinter('raw', false, { isTerminal: true });
    expect(raw.get(found(stored('a', 'text')))).toEqual(Buffer.from('text'));
    expect(() => raw.get(found(stored('a', BINARY)))).toThrow('could disturb the terminal');
  });
});

it('the simple format prints bytes unchanged, except to a terminal', async () => {
  const response = found(stored('a\u001b', 'x\ty\n'), stored('b', 'x\u001b[31m'), stored('c', 'ü'));
  const plain = await createPrinter('simple', false);
  expect(plain.get(response).toString()).toBe('a\u001b\nx\ty\n\nb\nx\u001b[31m\nc\nü\n');
  const safe = await createPrinter('simple', false, { isTerminal: true });
  expect(safe.get(response).toString()).toBe('"a\\x1b"\nx\ty\n\nb\n"x\\x1b[31m"\nc\nü\n');
});

describe('k8s', () => {
  const widget = '{"kind":"Widget","apiVersion":"example.com/v1"}';

  it('has only the objects, and a comment for each value that is not an object', async () => {
    expect(await shown('k8s', [stored('a', widget), stored('b\n', 'text')])).toBe(
      'apiVersion: example.com/v1\nkind: Widget\n---\n# "b\\n" has no Kubernetes object (4 B)\n',
    );
  });

  it('names the event of a watch in a comment', async () => {
    const events = [
      Event.create({ kv: stored('a', widget) }),
      Event.create({ type: Event_EventType.DELETE, kv: stored('a', '') }),
    ];
    expect((await printer('k8s')).watch({ ...NO_EVENTS, events }).toString()).toBe(
      '# PUT a, revision 3\napiVersion: example.com/v1\nkind: Widget\n---\n# DELETE a, revision 3\n',
    );
  });
});

it('the simple format prints bytes unchanged, unless an encoding was chosen', async () => {
  expect(await shown('simple', [stored('a\x1b', BINARY)])).toBe(`a\x1b\n${BINARY.toString()}\n`);
  expect(await shown('simple', [stored('a\x1b', BINARY)], 'auto')).toBe('"a\\x1b"\nAP8b\n');
});
