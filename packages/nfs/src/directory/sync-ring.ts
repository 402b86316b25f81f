/**
 * Runs the fsync calls of this thread on a ring, which costs less CPU than the threads of libuv.
 * The thread of each disk has its own ring, so a disk that hangs stops no other one.
 */
import { assert, Fifo } from "@cfs/core";
import { openRing, ringCompletionWords, ringHeaderWords, ringOperation } from "@cfs/native";
import type { Ring } from "@cfs/native";

interface Request {
  readonly fd: number;
  readonly resolve: (result: number) => void;
}

const slots = 16;
const running = new Array<Request | null>(slots).fill(null);
/** The connections limit how many calls run. */
const waiting = new Fifo<Request>();
let ring: Ring | null = null;

/** The ring ends with its thread. */
export function openSyncRing(): Ring {
  return (ring ??= openRing({ engine: "automatic", slots, poolBytes: 0, submissionWords: 4096, threadCount: slots }, complete));
}

/** Resolves with 0 or a negative errno. The descriptor must stay open until then. */
export function syncOnRing(fd: number): Promise<number> {
  return new Promise((resolve) => {
    waiting.push({ fd, resolve });
    submit();
  });
}

function submit(): void {
  const opened = openSyncRing();
  let wordCount = 0;
  for (let slot = running.indexOf(null); slot >= 0 && waiting.length > 0; slot = running.indexOf(null)) {
    const { fd } = (running[slot] = waiting.shift() as Request);
    opened.submissions.set([slot, ringOperation.sync, fd], wordCount);
    wordCount += ringHeaderWords;
  }
  if (wordCount > 0) opened.submit(wordCount, null);
}

function complete(count: number): void {
  assert(count >= 0, "the ring of syncs works");
  const { completions } = openSyncRing();
  for (let at = 0; at < count * ringCompletionWords; at += ringCompletionWords) {
    const slot = completions[at] as number;
    running[slot]?.resolve(completions[at + 1] as number);
    running[slot] = null;
  }
  submit();
}
