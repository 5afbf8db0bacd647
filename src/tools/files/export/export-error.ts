/**
 * Thrown if a data directory cannot be exported, or if its server must be started once more before
 * the export.
 */
export class ExportError extends Error {
  override readonly name = 'ExportError';
}
