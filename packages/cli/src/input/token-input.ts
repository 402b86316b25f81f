/** `--token -` reads the token from stdin, so that it is in no list of processes. */
import { addAbortSignal, type Readable } from "node:stream";
import { UsageError } from "@cfs/core";

const inputBytesMax = 64 << 10;

async function limitedText(input: Readable, what: string): Promise<string> {
  let bytes = Buffer.alloc(0);
  for await (const piece of input) {
    bytes = Buffer.concat([bytes, piece as Buffer]);
    if (bytes.length > inputBytesMax) throw new UsageError(`stdin has more than 64 KiB, so it is no ${what}`, `give it only the ${what}`);
  }
  // Editors and shells of Windows begin a file with a byte order mark.
  return new TextDecoder({ fffe: "utf-16le", feff: "utf-16be" }[bytes.toString("hex", 0, 2)] ?? "utf-8").decode(bytes);
}

/** Waits for the end of the input. A synchronous read would fail until a person has pasted it. */
export function stdinText(what: string, signal: AbortSignal): Promise<string> {
  return limitedText(addAbortSignal(signal, process.stdin), what).finally(() => signal.throwIfAborted());
}

export async function tokenText(given: string, signal: AbortSignal): Promise<string> {
  return (given === "-" ? await stdinText("token", signal) : given).replaceAll(/\s/g, "");
}
