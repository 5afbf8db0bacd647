import { isPlainObject, type PlainObject } from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import { decodeValue } from '../../decoding/decode-value.js';
import { objectAt } from '../../decoding/object-fields.js';
import { HIDDEN_ENCODING } from '../../decoding/secret-value.js';
import { isPlaceholder } from '../../decoding/secrets.js';
import { RecordError } from './field-values.js';

/*
 * Reports print `<hidden, 12 bytes>` in place of a Kubernetes Secret or of its entries. Importing
 * that would destroy the Secret, so the file is refused.
 */

/** @throws RecordError if a record, or a side of a difference, says that its value is left out */
export function refuseHiddenRecord(record: PlainObject): void {
  const isHidden = [record, record.before, record.after].some(
    (side) =>
      isPlainObject(side) && (side.value_encoding === HIDDEN_ENCODING || hasHiddenData(side.value)),
  );
  if (isHidden) throw refusal('its value');
  if (hasHiddenData(record)) throw refusal('its data');
}

/**
 * Refuses a placeholder whose record has lost its mark, as it does in `jq '{key, value}'`.
 * @throws RecordError
 */
export function refusePlaceholder(key: Buffer, value: Buffer): void {
  if (!value.includes('<hidden, ')) return;
  const decoded = decodeValue(key, value, { showSecrets: true });
  const isHidden = decoded ? hasHiddenData(decoded.object) : isPlaceholder(value.toString());
  if (isHidden) throw refusal(`the value of ${shownText(key.toString())}`);
}

function hasHiddenData(object: PlainObject[string] | undefined): boolean {
  if (!isPlainObject(object) || object.kind !== 'Secret') return false;
  return Object.values(objectAt(object, 'data')).some(isPlaceholder);
}

function refusal(subject: string): RecordError {
  return new RecordError(
    `${subject} was left out, because it is a Kubernetes Secret; write the file again with -w jsonl --show-secrets`,
  );
}
