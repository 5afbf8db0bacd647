/** A packed file is damaged, or a backup does not match its manifest. */
export class BackupDamage extends Error {
  override readonly name: string = 'BackupDamage';
}
