import { ask, base64, type GatewayRequest } from '../request.js';

const KEY = { key: base64('foo') };
const MEBIBYTE = 2 ** 20;
const ORIGIN = { Origin: 'http://page.example' };

/** Paths, methods and headers. */
export const HTTP_REQUESTS: readonly GatewayRequest[] = [
  ask('GET', 'kv/range', '', { method: 'GET' }),
  ask('PUT', 'kv/range', KEY, { method: 'PUT' }),
  ask('DELETE', 'kv/range', '', { method: 'DELETE' }),
  ask('HEAD', 'kv/range', '', { method: 'HEAD' }),
  ask('OPTIONS', 'kv/range', '', { method: 'OPTIONS', headers: ORIGIN }),
  ask('preflight request', 'kv/range', '', {
    method: 'OPTIONS',
    headers: {
      ...ORIGIN,
      'Access-Control-Request-Method': 'POST',
      'Access-Control-Request-Headers': 'content-type',
    },
  }),
  ask('another origin', 'kv/range', KEY, { headers: ORIGIN }),
  ask('unknown path', 'kv/unknown', {}),
  ask('unknown path with GET', 'kv/unknown', '', { method: 'GET' }),
  ask('path of a group', 'kv', {}),
  ask('path without a name', '/v3/', {}),
  ask('path without a slash', '/v3', {}),
  ask('path without a slash, with GET', '/v3?a=b&c', '', { method: 'GET' }),
  ask('path with a slash at the end', 'kv/range/', KEY),
  ask('path with two slashes', '/v3//kv/range', KEY),
  ask('path with dots', '/v3/kv/../kv/range', KEY),
  ask('path with an escape', '/v3/kv/rang%65', KEY),
  ask('path with a query', 'kv/range?limit=1', KEY),
  ask('path with a colon', 'kv/range:x', KEY),
  ask('path in capitals', 'kv/RANGE', KEY),
  ask('path of etcd 3.3', '/v3beta/kv/range', KEY),
  ask('path of etcd 3.2', '/v3alpha/kv/range', KEY),
  ask('another content type', 'kv/range', KEY, { headers: { 'Content-Type': 'text/plain' } }),
  ask('content type of a form', 'kv/range', KEY, {
    headers: { 'Content-Type': 'application/x-www-form-urlencoded' },
  }),
  ask('method in a header', 'kv/range', KEY, { headers: { 'X-HTTP-Method-Override': 'GET' } }),
  ask('time limit', 'kv/range', KEY, { headers: { 'Grpc-Timeout': '5S' } }),
  ask('time limit of zero', 'kv/range', KEY, { headers: { 'Grpc-Timeout': '0S' } }),
  ask('time limit in the past', 'kv/range', KEY, { headers: { 'Grpc-Timeout': '-1S' } }),
  ask('time limit without a unit', 'kv/range', KEY, { headers: { 'Grpc-Timeout': '5' } }),
  ask('time limit with a wrong unit', 'kv/range', KEY, { headers: { 'Grpc-Timeout': '5s' } }),
  ask('binary metadata', 'kv/range', KEY, { headers: { 'Grpc-Metadata-A-Bin': 'AAEC' } }),
  ask('binary metadata that is not base64', 'kv/range', KEY, {
    headers: { 'Grpc-Metadata-A-Bin': '!' },
  }),
  ask('client that requires a leader', 'kv/range', KEY, {
    headers: { 'Grpc-Metadata-Hasleader': 'true' },
  }),
  ask('client that accepts trailers', 'kv/range', KEY, { headers: { TE: 'trailers' } }),
  ask('TLS', 'kv/range', KEY, { listener: 'https' }),
  ask('TLS with a common name', 'kv/range', KEY, { listener: 'https with a common name' }),
];

const json = (title: string, body: string | Buffer): GatewayRequest =>
  ask(`JSON: ${title}`, 'kv/range', body);

/** Bodies that are not a valid message, or are an unusual message. */
export const JSON_REQUESTS: readonly GatewayRequest[] = [
  json('nothing', ''),
  json('white space', ' \n\t'),
  json('null', 'null'),
  json('a number', '5'),
  json('a string', '"x"'),
  json('an array', '[]'),
  json('a word', 'hello'),
  json('an object without an end', '{'),
  json('a string without an end', '{"key":"Zm9v'),
  json('a missing value', '{"key":}'),
  json('a missing colon', '{"key" "Zm9v"}'),
  json('a comma at the end', '{"key":"Zm9v",}'),
  json('a name without quotation marks', '{key:"Zm9v"}'),
  json('apostrophes', "{'key':'Zm9v'}"),
  json('a comment', '{} // range'),
  json('text after the message', '{"key":"Zm9v"} and more'),
  json('two messages', '{"key":"Zm9v"}{"key":"eA=="}'),
  json('an unknown field', '{"key":"Zm9v","unknown":{"a":[1,null,{"b":"\\u0041"}]}}'),
  json('a field in capitals', '{"KEY":"Zm9v"}'),
  json('a field twice', '{"key":"Zm9v","key":"Zm9v"}'),
  json('a field in both spellings', '{"key":"Zm9v","range_end":"eA==","rangeEnd":"eA=="}'),
  json('a number as key', '{"key":5}'),
  json('an object as key', '{"key":{}}'),
  json('a key that is not base64', '{"key":"f!o"}'),
  json('a key with half a group of base64', '{"key":"Z"}'),
  json('escapes', '{"\\u006bey":"Zm\\u0039v"}'),
  json('half a surrogate pair', '{"key":"\\ud800"}'),
  json('a line break in a string', '{"key":"Zm9v\n"}'),
  json('bytes that are not UTF-8', Buffer.from('{"key":"\xff"}', 'latin1')),
  json('a mark of the byte order', '\ufeff{}'),
  json('a word as number', '{"key":"Zm9v","limit":"many"}'),
  json('a fraction', '{"key":"Zm9v","limit":1.5}'),
  json('the largest number', '{"key":"Zm9v","limit":9223372036854775807}'),
  json('a number beyond 64 bits', '{"key":"Zm9v","limit":9223372036854775808}'),
  json('a number beyond 64 bits as text', '{"key":"Zm9v","limit":"9223372036854775808"}'),
  json('a huge exponent', '{"key":"Zm9v","limit":1e999999999}'),
  json('a number with a zero before it', '{"key":"Zm9v","limit":01}'),
  json('a boolean as text', '{"key":"Zm9v","serializable":"true"}'),
  json('a boolean as number', '{"key":"Zm9v","serializable":1}'),
  json('deep nesting', `{"unknown":${'['.repeat(10_000)}${']'.repeat(10_000)}}`),
  ask('JSON: transactions in transactions', 'kv/txn', nested(9)),
  ask('a value of more than 1.5 MiB', 'kv/put', {
    ...KEY,
    value: base64('x'.repeat(1.5 * MEBIBYTE)),
  }),
  ask('a value of more than 2 MiB', 'kv/put', { ...KEY, value: base64('x'.repeat(2 * MEBIBYTE)) }),
];

function nested(depth: number): object {
  let txn: object = {};
  for (let level = 0; level < depth; level++) txn = { success: [{ request_txn: txn }] };
  return txn;
}

/** Conversations over WebSockets. */
export const SOCKET_REQUESTS: readonly GatewayRequest[] = [
  ask(
    'WebSocket: watch',
    'watch',
    { create_request: { ...KEY, start_revision: '5' } },
    {
      socket: true,
      lines: 2,
    },
  ),
  ask(
    'WebSocket: two watches',
    'watch',
    '{"create_request":{"key":"Zg=="}}\n{"create_request":{}}',
    {
      socket: true,
      lines: 2,
    },
  ),
  ask('WebSocket: keep-alive', 'lease/keepalive', { ID: '1234' }, { socket: true, lines: 1 }),
  ask('WebSocket: unknown path', 'unknown', {}, { socket: true, lines: 1 }),
  ask(
    'WebSocket: another origin',
    'watch',
    { create_request: KEY },
    {
      socket: true,
      lines: 1,
      headers: ORIGIN,
    },
  ),
];
