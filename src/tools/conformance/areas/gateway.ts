/**
 * The checks of `conformance` for etcd's JSON API, the gateway that offers the gRPC methods as HTTP
 * POST requests below /v3/.
 */

import {
  isPlainObject,
  type PlainObject,
  type PlainValue,
  parseJson,
} from '../../../base/plain-value.js';
import { etcdErrorByMessage, GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import { type Area, isInconclusive, isRefusal, NotCheckable } from '../check.js';
import { expectEqual, expectThat } from '../expect.js';
import type { Trial } from '../trial.js';
import { WatchProbe } from '../watch-probe.js';

/** How long a watch over HTTP stays open at the first attempt. */
const WATCH_MILLIS = 500;
/** How etcd's gateway refuses a client certificate with a name while authentication is on. */
const CERTIFICATE_REFUSAL = 'CommonName of client sending a request against gateway';

interface JsonAnswer {
  readonly status: number;
  /** The lines of the response. */
  readonly messages: readonly PlainObject[];
}

const base64 = (text: string | Buffer): string => Buffer.from(text).toString('base64');

/**
 * Calls a method of the JSON API.
 * @throws NotCheckable if the server has no JSON API; the API is optional in etcd too
 * @throws RpcError if the server refuses the user, or is busy or unavailable; neither shows that a
 *   feature is missing
 */
async function post(
  trial: Trial,
  path: string,
  request: PlainObject,
  headers: Readonly<Record<string, string>> = {},
): Promise<JsonAnswer> {
  // The client does not expose its login token, but a stream that it has opened does.
  const { token } = await WatchProbe.open(trial);
  const authorization: Record<string, string> = token === undefined ? {} : { authorization: token };
  const call = {
    path: `/v3/${path}`,
    body: JSON.stringify(request),
    headers: { ...authorization, ...headers },
  };
  const { status, body } = await trial.server
    .http(call, trial.options.signal)
    .catch((error: unknown) => {
      // A server that speaks only gRPC closes the connection.
      if (trial.options.signal.aborted || isInconclusive(error)) throw error;
      return { status: 404, body: '' };
    });
  const messages = body
    .split('\n')
    .map(jsonObject)
    .filter((message) => message !== undefined);
  if (status === 404 && messages.length === 0) throw new NotCheckable('the server has no JSON API');
  if (status === 400 && body.includes(CERTIFICATE_REFUSAL)) {
    throw new NotCheckable(
      'with authentication on, the JSON API takes no client certificate that has a CommonName',
    );
  }
  if (messages.length === 0 && status >= 502 && status <= 504) {
    throw new RpcError(GrpcCode.Unavailable, `HTTP status ${status}`);
  }
  const known = etcdErrorByMessage(at(messages[0], 'message') ?? '');
  if (isInconclusive(known) || isRefusal(known)) throw known;
  return { status, messages };
}

function jsonObject(line: string): PlainObject | undefined {
  const value = parseJson(line) as PlainValue | undefined;
  return isPlainObject(value) ? value : undefined;
}

/** Returns the value at a path in nested objects and lists: `at(message, 'kvs', 0, 'value')`. */
function at(value: unknown, ...path: readonly (string | number)[]): string | undefined {
  let found = value;
  for (const name of path) {
    found = typeof found === 'object' && found !== null ? Reflect.get(found, name) : undefined;
  }
  return found === undefined ? undefined : String(found);
}

export const GATEWAY: Area = {
  name: 'json',
  checks: [
    {
      name: 'keys can be written and read as JSON',
      async run(trial) {
        const key = base64(trial.key('a'));
        const put = await post(trial, 'kv/put', { key, value: base64('one') });
        expectEqual('the status of the put', put.status, 200);
        const { messages } = await post(trial, 'kv/range', { key });
        expectEqual('the value', at(messages[0], 'kvs', 0, 'value'), base64('one'));
        expectEqual('the count', at(messages[0], 'count'), '1');
      },
    },
    {
      name: 'events can be watched as JSON',
      async run(trial) {
        const start_revision = await trial.write('a', 'one');
        const request = { create_request: { key: base64(trial.key('a')), start_revision } };
        const watch = async (millis: number): Promise<string[]> => {
          const { messages } = await post(trial, 'watch', request, {
            'grpc-timeout': `${millis}m`,
          });
          return messages.flatMap(
            (message) => at(message, 'result', 'events', 0, 'kv', 'value') ?? [],
          );
        };
        let values = await watch(WATCH_MILLIS);
        if (values.length === 0) {
          // The server may just be busy.
          trial.extend(trial.limitMillis);
          values = await watch(Math.ceil(trial.limitMillis));
        }
        expectEqual('the values of the events', values, [base64('one')]);
      },
    },
    {
      name: "errors have etcd's code and text as JSON",
      async run(trial) {
        const { status, messages } = await post(trial, 'kv/put', { value: base64('one') });
        expectThat(status >= 400, `the HTTP status is ${status}`);
        expectEqual('the code', at(messages[0], 'code'), '3');
        expectEqual('the text', at(messages[0], 'message'), 'etcdserver: key is not provided');
      },
    },
  ],
};
