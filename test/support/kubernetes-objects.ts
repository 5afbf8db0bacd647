import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';

export interface KubernetesObject {
  readonly kind: string;
  /** The bytes that an API server stores, in base64. */
  readonly value: string;
  readonly yaml: string;
}

/** Returns objects that Kubernetes' own library stored and printed; see test/fixtures/README.md. */
export function kubernetesObjects(): KubernetesObject[] {
  return gunzipSync(readFileSync('test/fixtures/kubernetes-objects.jsonl.gz'))
    .toString()
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

/** Returns an object as an API server stores it in JSON. */
export function jsonObject(apiVersion: string, kind: string, members: object = {}): string {
  return JSON.stringify({ apiVersion, kind, ...members });
}

/** Returns the key and the value of a CustomResourceDefinition. */
export function definition(
  group: string,
  names: { readonly plural: string; readonly kind: string; readonly shortNames?: string[] },
): [string, string] {
  const name = `${names.plural}.${group}`;
  return [
    `apiextensions.k8s.io/customresourcedefinitions/${name}`,
    jsonObject('apiextensions.k8s.io/v1', 'CustomResourceDefinition', {
      metadata: { name },
      spec: { group, names },
    }),
  ];
}
