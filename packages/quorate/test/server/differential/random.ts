/** A seeded generator (mulberry32), so that a failing run can be repeated. */
export function seeded(seed: number) {
  let state = seed;
  const random = (limit: number): number => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
  };
  return {
    random,
    one: <T>(...choices: readonly T[]): T => choices[random(choices.length)] as T,
    some: <T>(max: number, make: () => T): T[] => Array.from({ length: random(max + 1) }, make),
  };
}

export type Random = ReturnType<typeof seeded>;
