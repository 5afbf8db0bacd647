/**
 * The parameters in a URL of `etcdkit ui`. A value has one character for each byte, because a key
 * may have any bytes. `URLSearchParams` is not used, because it assumes UTF-8.
 */
export type Query = Readonly<Record<string, string | undefined>>;

/** Returns the part of a URL after the question mark. Leaves out empty values. */
export function formatQuery(query: Query): string {
  const escaped = (byte: string) => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`;
  return Object.entries(query)
    .flatMap(([name, value]) => (value ? [`${name}=${value.replace(/[^\w./:-]/g, escaped)}`] : []))
    .join('&');
}

export function parseQuery(text: string): Query {
  const byte = (_: string, digits: string) => String.fromCharCode(Number.parseInt(digits, 16));
  const pairs = [...text.matchAll(/(?:^|&)([a-z]+)=([^&]*)/g)];
  return Object.fromEntries(
    pairs.map(([, name, value = '']) => [name, value.replace(/%([\da-f]{2})/gi, byte)]),
  );
}
