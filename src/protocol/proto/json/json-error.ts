/** Thrown for text that is not JSON, or not the JSON form of a message. */
export class JsonError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'JsonError';
  }
}
