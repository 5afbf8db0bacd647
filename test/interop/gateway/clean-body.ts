export type JsonValue =
  string | number | boolean | null | readonly JsonValue[] | { readonly [name: string]: JsonValue };

/** Fields whose values differ between runs or servers. */
const VARIABLE = new Set([
  'blob',
  'dbSize',
  'dbSizeInUse',
  'raftAppliedIndex',
  'raftIndex',
  'raft_term',
  'remaining_bytes',
  'token',
]);

/** The remaining TTL of a lease is rounded up to a multiple of this many seconds. */
const TTL_STEP = 60;

/**
 * Returns the body of a response as JSON: a single value, or the lines of a stream. Values that
 * differ between two runs are replaced.
 * @param kept named values from earlier responses; each value is replaced by its name
 * @param varies names of further fields that differ
 */
export function cleanBody(
  text: string,
  kept: ReadonlyMap<string, string>,
  varies: readonly string[],
): JsonValue {
  const names = new Map([...kept].map(([name, value]) => [value, `<${name}>`]));
  const variable = new Set([...VARIABLE, ...varies]);
  const lines = text.split('\n').filter((line) => line !== '');
  const values = lines.map((line) => cleanLine(line, names, variable));
  return text.endsWith('\n') || values.length > 1 ? values : (values[0] ?? '');
}

function cleanLine(
  line: string,
  names: ReadonlyMap<string, string>,
  variable: ReadonlySet<string>,
): JsonValue {
  try {
    return JSON.parse(line, (name, value: JsonValue) => {
      if (variable.has(name)) return `<${name}>`;
      // Members are listed by id, and the id of an added member depends on the time.
      if (name === 'members') return inOrder(value as readonly JsonValue[]);
      if (name === 'TTL') return String(Math.ceil(Number(value) / TTL_STEP) * TTL_STEP);
      return typeof value === 'string' ? (names.get(value) ?? cleanText(value)) : value;
    }) as JsonValue;
  } catch {
    return line;
  }
}

function cleanText(text: string): string {
  return (
    text
      // Go's protobuf library writes a no-break space in some builds, and two spaces in some.
      .replaceAll('\u00a0', ' ')
      .replace(/^(memberID:\d+) {2}/, '$1 ')
      // gRPC's client and server report an exceeded deadline with different texts.
      .replace(
        'stream terminated by RST_STREAM with error code: CANCEL',
        'context deadline exceeded',
      )
  );
}

function inOrder(values: readonly JsonValue[]): JsonValue {
  return values.toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
}
