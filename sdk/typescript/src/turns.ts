// Applies concurrency limits and unique names to the jobs that a test runs at the same time.

/** A job's place among the others. limits has the most jobs that may run at once in each of its groups. */
export class Turn {
  readonly ended = Promise.withResolvers<undefined>();

  constructor(readonly limits: Map<string, number>) {}

  isHeldBy(others: Turn[]): boolean {
    const count = (group: string): number => others.filter((other) => other.limits.has(group)).length;
    return this.limits.entries().some(([group, limit]) => count(group) >= limit);
  }
}

export class Turns {
  readonly #turns: Turn[] = []; // in the order of arrival

  async take<T>(turn: Turn, work: () => Promise<T>): Promise<T> {
    const ahead = (): Turn[] => this.#turns.slice(0, this.#turns.indexOf(turn));
    this.#turns.push(turn);
    try {
      while (turn.isHeldBy(ahead())) await Promise.race(ahead().map((other) => other.ended.promise));
      return await work();
    } finally {
      this.#turns.splice(this.#turns.indexOf(turn), 1);
      turn.ended.resolve(undefined);
    }
  }
}

/** Is equal for equal JSON values, whatever the order of their members. */
export function canonical(value: unknown): string {
  const sorted = (_: string, part: unknown): unknown => {
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
    return Object.fromEntries(Object.entries(part).toSorted(([a], [b]) => (a < b ? -1 : 1)));
  };
  return JSON.stringify(value, sorted);
}
