// Seeded random inputs for property tests.

/** Returns a generator of integers below a bound (xorshift32). */
export function seeded(seed: number): (bound: number) => number {
  let state = seed;
  return (bound) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % bound;
  };
}

const AWKWARD = '\'"`\\%_?;,=+-@#*/ \t\r\n\0\x1anZ0é'.split('').concat('--', '/*', '*/', '${', '😀', '\u202e');

/** Strings made of the characters that SQL and CSV treat specially. */
export function awkwardStrings(seed: number, count: number): string[] {
  const below = seeded(seed);
  return Array.from({ length: count }, () =>
    Array.from({ length: below(9) }, () => AWKWARD[below(AWKWARD.length)]).join(''),
  );
}
