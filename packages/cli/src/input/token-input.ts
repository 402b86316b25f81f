/** `--token -` reads the token from stdin, so that it is in no list of processes. */
import { addAbortSignal } from "node:stream";
import { text } from "node:stream/consumers";

/** Waits for the end of the input. A synchronous read would fail until a person has pasted it. */
export async function tokenText(given: string, signal: AbortSignal): Promise<string> {
  if (given !== "-") return given.replaceAll(/\s/g, "");
  const input = await text(addAbortSignal(signal, process.stdin)).finally(() => signal.throwIfAborted());
  return input.replaceAll(/\s/g, "");
}
