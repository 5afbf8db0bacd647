/** What is known about one cloud's stores without loading its code or its SDK. */
export interface BucketKind {
  readonly scheme: string;
  /** What the cloud calls a bucket. */
  readonly noun: 'bucket' | 'container';
  /** Valid names. Other characters cannot work, because the name is used in hosts and paths. */
  readonly names: RegExp;
  /** The options besides those of all clouds. */
  readonly options: readonly string[];
  /** The variable in which the tools of this cloud find further certificate authorities. */
  readonly authoritiesVariable?: string;
}

/** Returns `s3://BUCKET/PREFIX` or the like, for messages. */
export function urlFormOf({ scheme, noun }: BucketKind): string {
  return `${scheme}://${noun.toUpperCase()}/PREFIX`;
}
