import { beforeAll, describe, expect, it } from 'vitest';
import { parseGoDuration } from '../../src/base/go-format.js';
import { Client } from '../../src/client/client.js';
import { PutRequest, RangeRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { type LogLine, logLines, startEtcdProcess } from '../support/etcd-process.js';
import { makeTempDir } from '../support/temp-dir.js';

const key = Buffer.from('k');

/** Sends requests to a server with these flags, and returns its log. */
async function logOf(...flags: string[]): Promise<string> {
  const directory = await makeTempDir();
  const server = await startEtcdProcess(directory.path, flags);
  const client = new Client({ endpoints: [server.endpoint] });
  try {
    await client.kv.put({ key, value: Buffer.from('secret') });
    await client.kv.range({ key });
    const put = PutRequest.create({ key, value: Buffer.from('secret') });
    const range = RangeRequest.create({ key });
    await client.kv.txn({
      success: [
        { request: { $case: 'requestPut', value: put } },
        { request: { $case: 'requestRange', value: range } },
      ],
    });
    await client.kv.txn({ success: [{ request: { $case: 'requestRange', value: range } }] });
    await client.kv.put({ key, value: Buffer.from('secret'), lease: 7n }).catch(() => {});
    await client.kv.deleteRange({ key });
    await client.maintenance.status();
  } finally {
    client.close();
    await server.kill('SIGTERM');
    await directory.remove();
  }
  return (await server.exit).stderr;
}

describe('the log of a server for which every request is slow', () => {
  let text = '';
  let lines: LogLine[] = [];
  const named = (message: string): LogLine[] => lines.filter(({ msg }) => msg === message);

  beforeAll(async () => {
    text = await logOf('--warning-unary-request-duration=1ns', '--warning-apply-duration=1ns');
    lines = logLines(text);
  });

  it('has a line with the statistics of each request, with the same field names as etcd', () => {
    const stats = named('request stats').map((line) => [
      String(line['response type']).replace(/.*\//, ''),
      line['request count'],
      line['request size'],
      line['response count'],
      line['request content'],
    ]);
    const txn =
      'compare:<> success:<request_put:<key:"k" value_size:6 > request_range:{key:"k"}> failure:<>';
    expect(stats).toEqual([
      ['Put', 1, 11, 0, 'key:"k" value_size:6 '],
      ['Range', 0, 3, 1, 'key:"k"'],
      ['Txn', 2, 18, 0, txn],
      ['Txn', 1, 5, 0, 'compare:<> success:<request_range:{key:"k"}> failure:<>'],
      ['Put', 1, 13, 0, 'key:"k" value_size:6 lease:7 '],
      ['DeleteRange', 0, 3, 1, 'key:"k"'],
      ['Status', -1, -1, -1, ''],
    ]);
    const [put] = named('request stats');
    expect(put).toMatchObject({
      level: 'warn',
      'start time': expect.stringMatching(/^\d{4}-\d\d-\d\dT/),
      'time spent': expect.stringMatching(/[mµn]s$/),
      remote: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
      'response size': expect.any(Number),
    });
  });

  it('has a line for each slow write and read', () => {
    const slow = named('apply request took too long')
      .map((line) => [line.prefix, String(line.request).replace(/ID:\d+/, 'ID'), line.response])
      .filter(([, request]) => !String(request).includes('cluster_'));
    expect(slow).toEqual([
      ['', 'header:<ID> put:<key:"k" value_size:6 >', 'size:4'],
      ['read-only range ', 'key:"k"', expect.stringMatching(/^range_response_count:1 size:\d+$/)],
      ['', expect.stringMatching(/^header:<ID> txn:<compare:<> success:</), expect.any(String)],
      ['read-only txn ', expect.stringContaining('request_range'), expect.any(String)],
      ['', 'header:<ID> put:<key:"k" value_size:6 lease:7 >', ''],
      ['', 'header:{ID} delete_range:{key:"k"}', 'size:6'],
    ]);
  });

  it('says which request was refused, and why', () => {
    expect(named('failed to apply request')).toMatchObject([
      {
        level: 'warn',
        request: expect.stringContaining('put:<key:"k" value_size:6 lease:7 >'),
        response: '',
        error: 'etcdserver: requested lease not found',
      },
    ]);
  });

  it('contains no value', () => {
    expect(text).toContain('value_size');
    expect(text).not.toContain('secret');
  });
});

it('the log has statistics only for slow requests by default, and for all requests at debug level', async () => {
  const [normal, debug] = await Promise.all([logOf(), logOf('--log-level=debug')]);
  // On a busy machine, a request can be slow.
  const quick = logLines(normal).filter(
    (line) =>
      line.msg === 'request stats' &&
      parseGoDuration(`${line['time spent']}`) < parseGoDuration('300ms'),
  );
  expect(quick).toEqual([]);
  const all = logLines(debug).filter(({ msg }) => msg === 'request stats');
  expect(all.map(({ level }) => level)).toEqual(new Array(7).fill('debug'));
  expect(debug).not.toContain('secret');
});
