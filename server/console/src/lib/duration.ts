// Durations as a user types them, such as `90s` or `1h 30m`.

const UNITS = [
  { seconds: 86_400, names: ['d', 'day', 'days'] },
  { seconds: 3600, names: ['h', 'hour', 'hours'] },
  { seconds: 60, names: ['m', 'min', 'minute', 'minutes'] },
  { seconds: 1, names: ['s', 'sec', 'second', 'seconds'] },
] as const;

const PART = /(\d+(?:\.\d+)?)\s*([a-z]+)/g;

/** Absorbs the binary rounding of a fraction such as `1.1h`. */
const TOLERANCE_S = 1e-6;

/** Returns whole seconds, or undefined if the text is invalid. Every number but a lone 0 needs a unit. */
export function parseDuration(text: string): number | undefined {
  if (text.trim() === '0') return 0;
  if (text.trim() === '' || text.replace(PART, '').trim() !== '') return undefined;

  let total = 0;
  for (const [, number, name] of text.matchAll(PART)) {
    const unit = UNITS.find(({ names }) => names.some((own) => own === name));
    if (!unit) return undefined;
    total += Number(number) * unit.seconds;
  }
  const seconds = Math.round(total);
  return Number.isSafeInteger(seconds) && Math.abs(total - seconds) < TOLERANCE_S ? seconds : undefined;
}

/** Writes whole seconds without rounding, in a form that the server also reads. */
export function toDuration(seconds: number): string {
  const parts = [];
  let rest = seconds;
  for (const unit of UNITS) {
    if (rest >= unit.seconds) parts.push(`${Math.floor(rest / unit.seconds)}${unit.names[0]}`);
    rest %= unit.seconds;
  }
  return parts.join(' ') || '0s';
}
