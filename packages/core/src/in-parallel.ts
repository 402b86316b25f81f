/** Work on many items, a few at a time. */

/**
 * Works on several items at a time. After a failure it starts no more, and waits for the others.
 */
export async function inParallel<T>(items: Iterable<T>, countMax: number, work: (item: T) => Promise<unknown>): Promise<void> {
  const iterator = items[Symbol.iterator]();
  const failures: unknown[] = [];
  const worker = async (): Promise<void> => {
    try {
      for (let step = iterator.next(); step.done !== true && failures.length === 0; step = iterator.next()) await work(step.value);
    } catch (reason) {
      failures.push(reason);
    }
  };
  await Promise.all(Array.from({ length: countMax }, worker));
  if (failures.length > 0) throw failures[0];
}

export function* slicesOf<Item>(items: readonly Item[], count: number): Generator<Item[]> {
  for (let at = 0; at < items.length; at += count) yield items.slice(at, at + count);
}
