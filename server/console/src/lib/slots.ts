// Limits how many tasks run at a time.

/** Returns a function that runs a task once fewer than `size` others are running, in order of arrival. */
export function slots(size: number): (task: () => Promise<void>) => Promise<void> {
  let free = size;
  const waiting: (() => void)[] = [];
  return async (task) => {
    if (free > 0) free--;
    else await new Promise<void>((resolve) => waiting.push(resolve));

    try {
      await task();
    } finally {
      const next = waiting.shift();
      if (next) next();
      else free++;
    }
  };
}
