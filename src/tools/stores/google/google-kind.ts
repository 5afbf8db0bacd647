import type { BucketKind } from '../bucket/bucket-kind.js';

export const GOOGLE_KIND: BucketKind = {
  scheme: 'gs',
  noun: 'bucket',
  names: /^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/,
  options: [],
};
