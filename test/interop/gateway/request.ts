/** A request to the JSON gateway, or a conversation over a WebSocket. */
export interface GatewayRequest {
  /** A unique title, under which the answer is recorded. */
  readonly title: string;
  /** `POST` by default. */
  readonly method: string;
  /** Path and query. */
  readonly path: string;
  readonly body: string | Buffer;
  readonly headers: Readonly<Record<string, string>>;
  readonly listener: Listener;
  /** Stop reading an endless stream after this many lines or WebSocket messages. */
  readonly lines: number;
  /** Whether to send the lines of the body over a WebSocket. */
  readonly socket: boolean;
  /**
   * Maps a name to the path of a value in the response. Later requests use the value as `<name>`.
   */
  readonly keep: Readonly<Record<string, string>>;
  /** Names of fields whose values differ between two runs. */
  readonly varies: readonly string[];
  /**
   * Whether to wait for the next second to begin, because the answers depend on the time in
   * seconds.
   */
  readonly beginsSecond: boolean;
}

/** Plain HTTP, or TLS with a client certificate that either lacks or has a common name. */
type Listener = 'http' | 'https' | 'https with a common name';

type Details = Partial<Omit<GatewayRequest, 'title' | 'path' | 'body'>>;

/**
 * Describes a request.
 * @param path relative to `/v3/`, unless it starts with a slash
 * @param body an object is sent as JSON
 */
export function ask(
  title: string,
  path: string,
  body: string | Buffer | object = '',
  details: Details = {},
): GatewayRequest {
  return {
    title,
    method: 'POST',
    path: path.startsWith('/') ? path : `/v3/${path}`,
    body: typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body),
    headers: {},
    listener: 'http',
    lines: Number.POSITIVE_INFINITY,
    socket: false,
    keep: {},
    varies: [],
    beginsSecond: false,
    ...details,
  };
}

export const base64 = (text: string): string => Buffer.from(text).toString('base64');
