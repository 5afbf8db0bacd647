/** Decodes escapes such as `%40`. Returns the text unchanged if it contains an invalid escape. */
export function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
