/** Long work of the tier that somebody watches and can stop. */

export interface Job {
  readonly signal: AbortSignal;
  readonly progress: { phase: string; doneBytes: number; totalBytes: number; fileCount: number; readonly findings: string[] };
}

export function newProgress(): Job["progress"] {
  return { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
}

export function beginPhase({ progress }: Job, phase: string, totalBytes: number): void {
  Object.assign(progress, { phase, doneBytes: 0, totalBytes });
}

/**
 * Works on `count` items at a time. After a failure it begins no more, and waits for the others.
 */
export async function eachAtOnce<Item>(items: Iterable<Item>, count: number, work: (item: Item) => Promise<unknown>): Promise<void> {
  const rest = items[Symbol.iterator]();
  const failures: unknown[] = [];
  const worker = async (): Promise<void> => {
    for (let next = rest.next(); next.done !== true && failures.length === 0; next = rest.next())
      await work(next.value).catch((reason: unknown) => failures.push(reason));
  };
  await Promise.all(Array.from({ length: count }, worker));
  if (failures.length > 0) throw failures[0];
}

export function* slicesOf<Item>(items: readonly Item[], count: number): Generator<Item[]> {
  for (let at = 0; at < items.length; at += count) yield items.slice(at, at + count);
}
