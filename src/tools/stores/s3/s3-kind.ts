import type { BucketKind } from '../bucket/bucket-kind.js';

export const S3_KIND: BucketKind = {
  scheme: 's3',
  noun: 'bucket',
  names: /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i,
  options: ['region', 'path-style', 'sse', 'sse-kms-key-id'],
  authoritiesVariable: 'AWS_CA_BUNDLE',
};
