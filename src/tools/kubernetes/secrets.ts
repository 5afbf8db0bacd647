import {
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../base/plain-value.js';

const DATA_FIELDS = new Set(['data', 'stringData']);
/**
 * Fields that are shown. All others are hidden, because Kubernetes may add fields with secret data.
 */
const OPEN_FIELDS = new Set(['apiVersion', 'kind', 'metadata', 'type', 'immutable']);
/** Matches an annotation that holds a JSON copy of the whole object, as kubectl writes it. */
const COPY = /^\s*\{/;

/** Returns a Secret with its contents replaced by their sizes. */
export function withoutContents(secret: PlainObject): PlainObject {
  return plainObject(
    Object.entries(secret).map(([name, value]) => {
      if (name === 'metadata') return [name, withoutCopies(value)];
      if (OPEN_FIELDS.has(name)) return [name, value];
      if (!DATA_FIELDS.has(name) || !isPlainObject(value)) return [name, '<hidden>'];
      const hidden = Object.entries(value).map(([key, content]): [string, PlainValue] => [
        key,
        hiddenText(content, name === 'data'),
      ]);
      return [name, plainObject(hidden)];
    }),
  );
}

function withoutCopies(metadata: PlainValue): PlainValue {
  if (!isPlainObject(metadata) || !isPlainObject(metadata.annotations)) return metadata;
  const annotations = Object.entries(metadata.annotations).map(
    ([name, value]): [string, PlainValue] => {
      const isCopy = name.endsWith('/last-applied-configuration') || COPY.test(String(value));
      return [name, isCopy ? hiddenText(value, false) : value];
    },
  );
  return plainObject(
    Object.entries(metadata).map(([name, value]) => [
      name,
      name === 'annotations' ? plainObject(annotations) : value,
    ]),
  );
}

function hiddenText(content: PlainValue, isBase64: boolean): string {
  if (typeof content !== 'string') return '<hidden>';
  return `<hidden, ${Buffer.byteLength(content, isBase64 ? 'base64' : 'utf8')} bytes>`;
}
