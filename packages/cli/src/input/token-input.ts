/** `--token -` reads the token from stdin, so that it is in no list of processes. */
import { addAbortSignal, type Readable } from "node:stream";
import { decodeText, UsageError } from "@cfs/core";

async function limitedText(input: Readable, what: string, kibMax: number): Promise<string> {
  const limit = kibMax < 1024 ? `${kibMax} KiB` : `${kibMax / 1024} MiB`;
  let bytes = Buffer.alloc(0);
  for await (const piece of input) {
    bytes = Buffer.concat([bytes, piece as Buffer]);
    if (bytes.length > kibMax << 10)
      throw new UsageError(`stdin has more than ${limit}, the limit of a ${what}`, `give it only the ${what}`);
  }
  return decodeText(bytes, "stdin");
}

/** Waits for the end of the input. A synchronous read would fail until a person has pasted it. */
export function stdinText(what: string, signal: AbortSignal, kibMax = 64): Promise<string> {
  return limitedText(addAbortSignal(signal, process.stdin), what, kibMax).finally(() => signal.throwIfAborted());
}

export async function tokenText(given: string, signal: AbortSignal): Promise<string> {
  return (given === "-" ? await stdinText("token", signal) : given).replaceAll(/\s/g, "");
}
