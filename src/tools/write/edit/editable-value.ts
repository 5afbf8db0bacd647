import { isUtf8 } from 'node:buffer';
import { errorMessage } from '../../../base/errors.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { type DecodeOptions, isSecret } from '../../decoding/decode-value.js';
import { shownObject } from '../../decoding/secret-value.js';
import { type Editable, editableObject, refusal } from './editable-object.js';

export interface EditOptions extends DecodeOptions {
  /** Whether to take JSON and Kubernetes objects as plain text, and to check nothing. */
  readonly isRaw?: boolean | undefined;
}

/**
 * Prepares any stored value for `etcdkit edit`: a Kubernetes object as YAML, and any other value as
 * plain text. An encrypted object is decrypted, and after the edit encrypted again with the same
 * key.
 * @throws ToolError if the value cannot be edited without a loss
 */
export function editableValue(key: Buffer, value: Buffer, options: EditOptions): Editable {
  const { decryption, showSecrets, isRaw } = options;
  const decoded = shownObject(key, value, options);
  if (decoded?.notDecrypted !== undefined) throw refusal(decoded.notDecrypted);
  if (decoded !== undefined && isSecret(key, decoded) && !showSecrets) {
    throw new ToolError('invalid-argument', 'editing a Secret shows it, and needs --show-secrets');
  }
  if (decoded?.encryption === undefined) {
    return (isRaw ? undefined : editableObject(key, value)) ?? editableText(value, isRaw === true);
  }
  if (isRaw)
    throw new ToolError('invalid-argument', '--raw cannot be used with an encrypted value');
  const editable = decryption?.decrypt(key, value, (plain, encrypt): Editable | undefined => {
    const object = editableObject(key, plain);
    const valueFor = (text: string): Buffer | undefined => {
      const edited = object?.valueFor(text);
      return edited && encrypt(edited);
    };
    return object && { ...object, valueFor };
  });
  if (typeof editable === 'object') return editable;
  throw refusal(editable ?? 'it is encrypted');
}

function editableText(value: Buffer, isRaw: boolean): Editable {
  if (!isUtf8(value) || value.includes(0)) {
    throw new ToolError('failed', 'the value is not text', {
      hint: '"get -w raw" writes it to a file, and "put" reads one from standard input',
    });
  }
  const stored = value.toString();
  const isJson = /^\s*[[{]/.test(stored) && jsonProblem(stored) === undefined;
  // Most editors add a line break at the end. If the stored value had none, it is removed again.
  const isEnded = stored.endsWith('\n');
  return {
    text: isEnded ? stored : `${stored}\n`,
    extension: isJson ? 'json' : 'txt',
    valueFor(edited) {
      const text = isEnded ? edited : edited.replace(stored.endsWith('\r') ? /\n$/ : /\r?\n$/, '');
      const problem = isJson && !isRaw ? jsonProblem(text) : undefined;
      if (problem === undefined) return text === stored ? undefined : Buffer.from(text);
      throw new ToolError('invalid-input', `the value is no longer valid JSON: ${problem}`, {
        hint: 'with --raw, any text is accepted',
      });
    },
  };
}

function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return shownText(errorMessage(error));
  }
}
