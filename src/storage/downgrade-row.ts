/** Encodes the downgrade row of the bucket `cluster`. */
export function encodeDowngrade(target: string | undefined): string {
  return JSON.stringify({ 'target-version': target ?? '', enabled: target !== undefined });
}

/**
 * Decodes the downgrade row.
 * @returns the target; undefined if no downgrade is enabled
 * @throws SyntaxError if the row is not JSON
 */
export function decodeDowngrade(row: string): string | undefined {
  const info: unknown = JSON.parse(row);
  if (typeof info !== 'object' || info === null) return undefined;
  const fields = info as Readonly<Record<string, unknown>>;
  const target = fields['target-version'];
  return fields.enabled === true && typeof target === 'string' ? target : undefined;
}
