/** How a series of evenly spaced samples has changed from its first to its last. */
export interface Growth {
  /** The rise of the straight line that fits the samples best. */
  readonly rise: number;
  /** Twice the standard deviation of the samples from that line. */
  readonly noise: number;
}

/** Fits by least squares. A steady rise adds nothing to the noise, however small it is. */
export function growthOf(samples: readonly number[]): Growth {
  const last = samples.length - 1;
  const mean = sum(samples) / samples.length;
  const points = samples.map((sample, index) => ({ x: index / last - 0.5, y: sample - mean }));
  const rise = sum(points.map(({ x, y }) => x * y)) / sum(points.map(({ x }) => x * x));
  const squares = sum(points.map(({ x, y }) => (y - rise * x) ** 2));
  return { rise, noise: 2 * Math.sqrt(squares / samples.length) };
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
