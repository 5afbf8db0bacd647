/** What stands in place of a secret in every text. */
export const MASK = '***';

/**
 * A password, a token, a passphrase, a private key or the contents of a Kubernetes Secret. Wrap one
 * where it is read. Templates, JSON, `util.inspect` and so every log then show {@link MASK}, and a
 * search for `.reveal(` finds each place that uses the value itself.
 */
export class Secret<T = string> {
  readonly #value: T;

  /**
   * A property and not a method, so that `postMessage` and `structuredClone` throw. They would
   * otherwise deliver an empty object, and the other thread would work without the secret.
   */
  readonly toJSON = (): string => MASK;

  constructor(value: T) {
    this.#value = value;
  }

  /** Call this at the place that needs the value, and do not keep the result in an object. */
  reveal(): T {
    return this.#value;
  }

  toString(): string {
    return MASK;
  }

  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return MASK;
  }
}
