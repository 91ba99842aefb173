// Divides a range of history samples into the buckets of a chart.

const BUCKETS_MAX = 240;

/** The server stores a total for each block of this many samples. */
const BLOCK_SAMPLES = 60;

/** Up to this many intervals, a little over a day by default, whole blocks would give too few points. */
const FINE_INTERVALS_MAX = 1500;

/** The number of samples per bucket. */
export function stepOf(intervals: number): number {
  const unit = intervals > FINE_INTERVALS_MAX ? BLOCK_SAMPLES : 1;
  return unit * Math.max(1, Math.ceil(intervals / BUCKETS_MAX / unit));
}

/** Whether a bucket has been completed after the sample `shownId`. */
export const hasNewBucket = (shownId: number, latestId: number, step: number) =>
  Math.floor(latestId / step) !== Math.floor(shownId / step);
