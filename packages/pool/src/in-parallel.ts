/**
 * Works on several items at a time. After a failure it starts no more, and waits for the others.
 */
export async function inParallel<T>(items: Iterable<T>, countMax: number, work: (item: T) => Promise<void>): Promise<void> {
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
