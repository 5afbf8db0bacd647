/** A backup is damaged, or does not match its manifest. */
export class BackupDamage extends Error {
  override readonly name: string = 'BackupDamage';
}

/** The content of a backup is sound, but no member could serve it. */
export class DrillFailure extends BackupDamage {
  override readonly name = 'DrillFailure';
}
