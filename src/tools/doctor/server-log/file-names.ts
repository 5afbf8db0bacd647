/** What the name of a file suggests. Names only help where the content leaves a question open. */

const COMPRESSION = /\.(gz|zst|xz|bz2|lz4)$/;
/** The marks of a file that a newer one has replaced. */
const ROTATIONS: readonly RegExp[] = [
  // logrotate's `etcd.log.1` and `etcd.log-20260102`, the kubelet's `0.log.20260102-030405`
  /(\.\d{1,3}|[.-]\d{8}[\d-]*)$/,
  // etcd's own `etcd-2026-01-02T03-04-05.000.log`
  /-\d{4}-\d\d-\d\dT[\d.-]+(?=\.\w+$)/,
  // The output of `kubectl logs --previous` in support bundles.
  /[-_.]?previous(\.insecure)?(?=(\.log|\.txt)?$)/,
];

/** Where support tools put the name of the node or the pod. */
const PLACES: readonly RegExp[] = [
  // talosctl support
  /([\w.-]+)\/service-logs\/etcd\.log$/,
  // The kubelet, and so kind export logs
  /_([a-z\d.-]+)_[\da-f-]+\/etcd\/[^/]+$/,
  // must-gather
  /pods\/([\w.-]+)\/etcd\/etcd\/logs\//,
  // kubectl cluster-info dump --output-directory
  /\/(etcd-[\w.-]+)\/logs\.txt$/,
  // Rancher
  /podlogs\/kube-system-(etcd-[\w.-]+?)(?:-previous)?$/,
];

export function originIn(path: string): string | undefined {
  return PLACES.map((place) => place.exec(path.replaceAll('\\', '/'))?.[1]).find(Boolean);
}

/** Returns what the rotated files of one log have in common: the path without number or date. */
export function seriesOf(path: string): string {
  const unrotated = ROTATIONS.reduce(
    (rest, mark) => rest.replace(mark, ''),
    path.replace(COMPRESSION, ''),
  );
  // The kubelet has one file for each start of a container, and must-gather has two.
  return unrotated.replace(/(^|[\\/])(rotated[\\/])?(\d*|current)\.log$/, '$1');
}

export function isRotated(path: string): boolean {
  return ROTATIONS.some((mark) => mark.test(path.replace(COMPRESSION, '')));
}

/** Whether a file is `etcd.log`, or a log of the container `etcd`. */
export function isNamedAsEtcdLog(path: string): boolean {
  return /(^|[\\/])etcd(-?\d*\.log|[\\/](logs[\\/])?)$/.test(seriesOf(path));
}

/** Data files hold clients' values, and manifests, documents and scripts may quote a log. */
export function isNeverLog(path: string): boolean {
  return /(^|[\\/.])(db|wal|snap|l?mdb|tmp|broken)$|\.(ya?ml|md|go|sh)$|[\\/]\.git[\\/]/.test(path);
}
