import type { IncomingHttpHeaders } from 'node:http';
import { UNIT_MILLIS } from '../../protocol/grpc/http2/timeout.js';
import type { CallMetadata } from '../../protocol/grpc/transport.js';
import { splitHostPort } from '../../protocol/net/address.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';

/** Headers with this prefix become metadata, with the prefix removed. */
const METADATA_PREFIX = 'grpc-metadata-';
/** Standard headers become metadata, with this prefix added. */
const STANDARD_PREFIX = 'grpcgateway-';
const BINARY_SUFFIX = '-bin';

/** The standard request headers that are passed on. */
const STANDARD_HEADERS: ReadonlySet<string> = new Set([
  'accept',
  'accept-charset',
  'accept-language',
  'accept-ranges',
  'authorization',
  'cache-control',
  'content-type',
  'cookie',
  'date',
  'expect',
  'from',
  'host',
  'if-match',
  'if-modified-since',
  'if-none-match',
  'if-schedule-tag-match',
  'if-unmodified-since',
  'max-forwards',
  'origin',
  'pragma',
  'referer',
  'user-agent',
  'via',
  'warning',
]);

const PRINTABLE = /^[\x20-\x7e]*$/;

/**
 * Returns the metadata that a call gets from the headers of its HTTP request.
 * @throws RpcError InvalidArgument for binary metadata that is not base64
 */
export function clientMetadata(headers: IncomingHttpHeaders, peer: string): CallMetadata {
  const metadata = new Map<string, string>();
  const add = (name: string, value: string): void => {
    if (!metadata.has(name)) metadata.set(name, value);
  };
  for (const [name, content] of Object.entries(headers)) {
    const value = Array.isArray(content) ? content.join(', ') : (content ?? '');
    if (name.startsWith(METADATA_PREFIX)) {
      const key = name.slice(METADATA_PREFIX.length);
      if (name.endsWith(BINARY_SUFFIX)) add(key, decodeBinary(name, value));
      else if (PRINTABLE.test(value)) add(key, value);
    } else if (STANDARD_HEADERS.has(name) && PRINTABLE.test(value)) {
      if (name === 'authorization') add(name, value);
      add(STANDARD_PREFIX + name, value);
    }
  }
  const { host = '', 'x-forwarded-host': forwardedHost, 'x-forwarded-for': forwarded } = headers;
  add('x-forwarded-host', String(forwardedHost ?? host));
  const hops = [forwarded, peer === '@' ? undefined : splitHostPort(peer).host];
  add('x-forwarded-for', hops.filter((hop) => hop !== undefined).join(', '));
  return metadata;
}

function decodeBinary(name: string, value: string): string {
  const bare = value.length % 4 === 0 ? value.replace(/={1,2}$/, '') : value;
  const invalid = bare.search(/[^A-Za-z\d+/]/);
  if (invalid >= 0 || bare.length % 4 === 1) {
    const header = name.replace(/(?<![^-])[a-z]/g, (letter) => letter.toUpperCase());
    const place = invalid >= 0 ? invalid : bare.length - 1;
    const text = `invalid binary header ${header}: illegal base64 data at input byte ${place}`;
    throw new RpcError(GrpcCode.InvalidArgument, text);
  }
  return Buffer.from(value, 'base64').toString('latin1');
}

/**
 * Returns the time limit in the header `Grpc-Timeout`, ms; undefined if there is none.
 * @throws RpcError InvalidArgument
 */
export function clientTimeout({ 'grpc-timeout': text }: IncomingHttpHeaders): number | undefined {
  if (text === undefined || text === '') return undefined;
  const [, digits = '', unit = ''] = /^([-+]?\d+)([HMSmun])$/.exec(String(text)) ?? [];
  const millis = UNIT_MILLIS.get(unit);
  if (millis === undefined) {
    throw new RpcError(GrpcCode.InvalidArgument, `invalid grpc-timeout: ${text}`);
  }
  // As in etcd, zero means no limit.
  return Number(digits) === 0 ? undefined : Number(digits) * millis;
}
