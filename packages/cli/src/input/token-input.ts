/** `--token -` reads the token from stdin, so that it is in no list of processes. */
import { addAbortSignal, type Readable } from "node:stream";
import { UsageError } from "@cfs/core";

const inputBytesMax = 64 << 10;

async function limitedText(input: Readable): Promise<string> {
  let bytes = Buffer.alloc(0);
  for await (const piece of input) {
    bytes = Buffer.concat([bytes, piece as Buffer]);
    if (bytes.length > inputBytesMax) throw new UsageError("stdin has more than 64 KiB, so it is no token", "give it only the token");
  }
  return bytes.toString();
}

/** Waits for the end of the input. A synchronous read would fail until a person has pasted it. */
export async function tokenText(given: string, signal: AbortSignal): Promise<string> {
  if (given !== "-") return given.replaceAll(/\s/g, "");
  const input = await limitedText(addAbortSignal(signal, process.stdin)).finally(() => signal.throwIfAborted());
  return input.replaceAll(/\s/g, "");
}
