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
