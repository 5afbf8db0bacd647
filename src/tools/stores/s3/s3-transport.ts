import type { HttpTransport } from '../../../client/transport/http-transport.js';

/** A request as Amazon's SDK has built and signed it. */
interface SdkRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number | undefined;
  readonly method: string;
  readonly path: string;
  readonly query?: Readonly<Record<string, string | readonly string[] | null>> | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
}

/**
 * Returns a request handler that makes Amazon's SDK send its requests through our HTTP transport,
 * so that all clouds have the same rules for proxies and for stalled connections.
 */
export function requestHandler(transport: HttpTransport) {
  return {
    async handle(request: SdkRequest, options?: { readonly abortSignal?: unknown }) {
      const { protocol, hostname, port, method, path, query = {}, headers, body } = request;
      const url = new URL(`${protocol}//${hostname}${port === undefined ? '' : `:${port}`}`);
      const pairs = Object.entries(query).flatMap(([name, values]) =>
        [values]
          .flat()
          .map((value) => encoded(name) + (value === null ? '' : `=${encoded(value)}`)),
      );
      const target = pairs.length === 0 ? path : `${path}?${pairs.sort().join('&')}`;
      const signal = options?.abortSignal as AbortSignal | undefined;
      const { status, ...rest } = await transport({ url, target, method, headers, body, signal });
      return { response: { statusCode: status, ...rest } };
    },
  };
}

/** Percent-encodes the same characters as the signature algorithm. */
export function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}
