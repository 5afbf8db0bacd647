import { shellWord } from '../../base/shell-word.js';
import { shownLocation } from '../../base/url-secrets.js';

/** Says how to reach the place that a user has named in the spelling of restic or scp. */
export function remoteAdvice(location: string): string {
  const shown = shownLocation(location).replace('***@', '');
  const [, host = '', path = ''] = /^(?:sftp:)?((?:\[.*?\]|[^:])*):(.*)$/s.exec(shown) ?? [];
  const url = bucketUrl(host.toLowerCase(), path.replace(/^\/+/, ''));
  if (url !== undefined) return `Write the bucket as ${shellWord(url)}`;
  if (/^(?:b2|swift|rest|rclone|sftp)$/i.test(host)) {
    return "Mount the storage, or use its S3 interface: 's3://BUCKET/PREFIX?endpoint=URL'";
  }
  const copy = shellWord(`${host}:${(path.replace(/^~(\/|$)/, '') || '.').replace(/\/?$/, '/')}`);
  // With these flags rsync only adds complete files, so no failure here can harm the copy.
  return [
    'Mount the remote directory, or copy a local store (add your flags for connection and encryption):',
    `  etcdkit backup run --to backups && rsync -a --ignore-existing --exclude='.*' backups/ ${copy}`,
    '"etcdkit backup prune" removes old backups, on each of the two machines.',
  ].join('\n');
}

function bucketUrl(backend: string, path: string): string | undefined {
  // restic writes `gs:BUCKET:/PREFIX` and `azure:CONTAINER:/PREFIX`.
  const place = path.replace(/:\/?/, '/');
  if (backend === 'gs') return `gs://${place}`;
  if (backend === 'az' || backend === 'azure') return `az://${place}?account=NAME`;
  if (backend !== 's3') return undefined;
  // restic writes the server before the bucket, with or without a scheme.
  const [, scheme, server = '', bucket] =
    /^(https?:\/\/)?(?:.*@)?([^/]*)\/?(.*)$/s.exec(path) ?? [];
  if (server.endsWith('.amazonaws.com')) return `s3://${bucket}`;
  if (scheme === undefined && !(bucket && /[.:]/.test(server))) return `s3://${path}`;
  return `s3://${bucket || 'BUCKET'}?endpoint=${scheme ?? 'https://'}${server}`;
}
