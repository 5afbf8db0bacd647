/**
 * Selects the URL for requests to a peer. All connections to the peer share one instance, so that
 * they all avoid a URL as soon as it fails for one of them.
 */
export class UrlPicker {
  #urls: readonly string[];
  #picked = 0;

  /** @param urls at least one URL */
  constructor(urls: readonly string[]) {
    this.#urls = urls;
  }

  get urls(): readonly string[] {
    return this.#urls;
  }

  update(urls: readonly string[]): void {
    this.#urls = urls;
    this.#picked = 0;
  }

  pick(): string {
    const url = this.#urls[this.#picked];
    if (url === undefined) throw new RangeError('a peer must have at least one URL');
    return url;
  }

  /** Reports that `url` failed. Selects the next URL if `url` is still the current one. */
  unreachable(url: string): void {
    if (url === this.#urls[this.#picked]) this.#picked = (this.#picked + 1) % this.#urls.length;
  }
}
