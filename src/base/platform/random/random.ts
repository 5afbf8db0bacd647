/** A source of random numbers. This is an interface so that the simulator can use a seed. */
export interface Random {
  /** Returns a uniform number in [0, 1). */
  float(): number;
  /** Returns a uniform integer in [0, bound). `bound` must be a positive safe integer. */
  integer(bound: number): number;
  bytes(count: number): Buffer;
}
