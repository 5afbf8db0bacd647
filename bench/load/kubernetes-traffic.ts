/** A kind of object that a Kubernetes cluster keeps writing. */
export interface ObjectKind {
  readonly name: string;
  readonly objectsPerNode: number;
  readonly bytes: number;
  /** Writes a second for each node. */
  readonly rate: number;
}

/**
 * The writes of a busy cluster. The intervals of leases and of the nodes' status are the kubelet's
 * defaults; the rest is assumed.
 */
export const OBJECT_KINDS: readonly ObjectKind[] = [
  { name: 'leases', objectsPerNode: 1, bytes: 500, rate: 1 / 10 },
  { name: 'minions', objectsPerNode: 1, bytes: 10_000, rate: 1 / 300 },
  { name: 'pods', objectsPerNode: 30, bytes: 4000, rate: 1 / 20 },
  { name: 'events', objectsPerNode: 10, bytes: 700, rate: 1 / 30 },
];

/** Total size of the objects for each node. */
export const BYTES_PER_NODE: number = OBJECT_KINDS.reduce(
  (sum, { objectsPerNode, bytes }) => sum + objectsPerNode * bytes,
  0,
);
