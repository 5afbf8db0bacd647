/** The selected item of a list, and the part of the list that is on the screen. */
export class ListCursor {
  #position = 0;
  #top = 0;

  /** Position of the selected item. */
  get position(): number {
    return this.#position;
  }

  /** Position of the first item on the screen. */
  get top(): number {
    return this.#top;
  }

  /** Moves to a position, and scrolls as little as possible. */
  moveTo(position: number, length: number, rows: number): void {
    this.#position = Math.max(0, Math.min(position, length - 1));
    const highest = Math.max(0, this.#position - rows + 1);
    this.#top = Math.max(highest, Math.min(this.#top, this.#position));
  }

  /** Handles a navigation key. Returns false for other keys. */
  press(key: string, length: number, rows: number): boolean {
    const target = targetOf(key, this.#position, length, rows);
    if (target === undefined) return false;
    this.moveTo(target, length, rows);
    return true;
  }
}

/** Returns the position that a navigation key moves to, or undefined for any other key. */
export function targetOf(
  key: string,
  position: number,
  length: number,
  rows: number,
): number | undefined {
  switch (key) {
    case 'up':
    case 'k':
      return position - 1;
    case 'down':
    case 'j':
      return position + 1;
    case 'pageup':
    case 'ctrl-b':
      return position - rows;
    case 'pagedown':
    case 'ctrl-f':
    case ' ':
      return position + rows;
    case 'home':
    case 'g':
      return 0;
    case 'end':
    case 'G':
      return length - 1;
    default:
      return undefined;
  }
}
