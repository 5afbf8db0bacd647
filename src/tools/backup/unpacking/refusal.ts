/** Default size limit of a snapshot without a manifest. etcd advises databases of at most 8 GB. */
export const MAX_UNPACKED_BYTES = 64 * 1024 ** 3;

/** A file may be sound, but its snapshot is not unpacked: its form or its size is not supported. */
export class UnpackRefusal extends Error {
  override readonly name = 'UnpackRefusal';
  /** What the user can do instead. */
  readonly hint: string;

  constructor(message: string, hint: string) {
    super(message);
    this.hint = hint;
  }
}
