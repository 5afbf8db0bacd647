/**
 * Reads the containers of a pod as the kubelet starts them. `--static-pod` takes a connection from
 * the result, and `doctor` a member's settings.
 */

import { posix } from 'node:path';
import type { PlainValue } from '../../base/plain-value.js';
import { listAt, textAt, valueAt } from '../decoding/object-fields.js';
import type { Mount } from './volumes.js';

/** Linux refuses to start a program with a longer argument or variable. */
const MAX_ARGUMENT_LENGTH = 128 * 1024;

/** The names and indexes that lead from the pod to one of its fields. */
export type FieldPath = readonly (string | number)[];

export interface PodText {
  readonly text: string;
  readonly path: FieldPath;
}

interface PodVariable {
  readonly name: string;
  /** Undefined if the pod does not have it, as for the key of a Secret. */
  readonly value: string | undefined;
  readonly path: FieldPath;
}

interface PodMount extends Mount {
  readonly isReadOnly: boolean;
  /** Such as `File`. Undefined if only a part of the volume is mounted. */
  readonly hostPathType: string | undefined;
  /** The name of the volume's PersistentVolumeClaim. */
  readonly claim: string | undefined;
  readonly path: FieldPath;
}

/** In arguments and variables, each `$(NAME)` is replaced if its value is known. */
export interface PodContainer {
  readonly name: string | undefined;
  readonly image: PodText;
  readonly command: readonly PodText[];
  readonly args: readonly PodText[];
  readonly variables: readonly PodVariable[];
  /** Whether ConfigMaps or Secrets add further variables. */
  readonly hasEnvFrom: boolean;
  readonly mounts: readonly PodMount[];
  readonly workingDirectory: string | undefined;
  readonly user: string | undefined;
  readonly groups: readonly string[];
}

export function containersOf(
  pod: PlainValue,
  field: 'containers' | 'initContainers' = 'containers',
): PodContainer[] {
  return listAt(pod, 'spec', field).map((container, at) => {
    const path = ['spec', field, at];
    const values = new Map<string, string | undefined>();
    const variables = listAt(container, 'env').map((variable, index) => {
      const [name, value] = [textAt(variable, 'name') ?? '', variableValue(pod, variable, values)];
      values.set(name, value);
      return { name, value, path: [...path, 'env', index] };
    });
    const words = (list: string) =>
      listAt(container, list).map((word, index) => ({
        text: expandReferences(String(word), values),
        path: [...path, list, index],
      }));
    const security = (name: string) =>
      textAt(container, 'securityContext', name) ?? textAt(pod, 'spec', 'securityContext', name);
    const others = listAt(pod, 'spec', 'securityContext', 'supplementalGroups').map(String);
    return {
      name: textAt(container, 'name'),
      image: { text: textAt(container, 'image') ?? '', path: [...path, 'image'] },
      command: words('command'),
      args: words('args'),
      variables,
      hasEnvFrom: listAt(container, 'envFrom').length > 0,
      mounts: listAt(container, 'volumeMounts').map((mount) => mountOf(pod, mount, values)),
      workingDirectory: textAt(container, 'workingDir'),
      user: security('runAsUser'),
      groups: [security('runAsGroup') ?? '0', ...others].concat(security('fsGroup') ?? []),
    };
  });
}

type Values = ReadonlyMap<string, string | undefined>;

/** A variable can refer to those before it, or to a field of the pod such as `status.podIP`. */
function variableValue(pod: PlainValue, variable: PlainValue, earlier: Values): string | undefined {
  if (valueAt(variable, 'valueFrom') === undefined) {
    return expandReferences(textAt(variable, 'value') ?? '', earlier);
  }
  const fieldPath = textAt(variable, 'valueFrom', 'fieldRef', 'fieldPath') ?? '';
  const [, field = '', key] = /^([\w.]+)(?:\['(.*)'\])?$/.exec(fieldPath) ?? [];
  return textAt(pod, ...field.split('.').concat(key ?? []));
}

function expandReferences(text: string, values: Values): string {
  return replaceVariables(text, /\$\$|\$\(([\w.-]+)\)/g, (name) => (name ? values.get(name) : '$'));
}

/**
 * Replaces references to variables. One stays as it is if its value is unknown, or would make the
 * text too long: a few variables that refer to each other can stand for gigabytes.
 * @param reference a pattern with the name in whichever of its groups has matched
 */
export function replaceVariables(
  text: string,
  reference: RegExp,
  lookUp: (name: string) => string | undefined,
): string {
  let { length } = text;
  return text.replace(reference, (written: string, ...rest: (string | undefined)[]) => {
    // The groups are followed by the offset and the whole text.
    const value = lookUp(rest.slice(0, -2).join('')) ?? written;
    length += value.length;
    return length > MAX_ARGUMENT_LENGTH ? written : value;
  });
}

function mountOf(pod: PlainValue, mount: PlainValue, values: Values): PodMount {
  const volumes = listAt(pod, 'spec', 'volumes');
  const at = volumes.findIndex((each) => textAt(each, 'name') === textAt(mount, 'name'));
  const root = textAt(volumes[at], 'hostPath', 'path');
  const subPath =
    textAt(mount, 'subPath') ?? expandReferences(textAt(mount, 'subPathExpr') ?? '', values);
  return {
    mountPath: posix.resolve('/', textAt(mount, 'mountPath') ?? ''),
    hostPath: root && !subPath.includes('$(') ? posix.join(root, subPath, '.') : undefined,
    isReadOnly: String(valueAt(mount, 'readOnly')) === 'true',
    hostPathType: subPath === '' ? textAt(volumes[at], 'hostPath', 'type') : undefined,
    claim: textAt(volumes[at], 'persistentVolumeClaim', 'claimName'),
    path: ['spec', 'volumes', at, 'hostPath', 'path'],
  };
}
