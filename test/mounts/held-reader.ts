/**
 * A program that holds a file open and reads it on demand. A test cannot do that itself while the
 * mount has no worker: each program that it starts closes a copy of the descriptor, and would wait.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import { expect } from "vitest";

const script = `
import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
os.fstat(fd)
os.write(2, b"open")
if os.read(0, 1): os.write(1, os.read(fd, int(sys.argv[2])))
`;

export interface HeldReader extends Disposable {
  /** Resolves when the read waits for the mount. */
  beginRead(): Promise<void>;
  readonly bytes: Promise<Buffer>;
}

export async function holdReader(path: string, lengthBytes: number): Promise<HeldReader> {
  const child = spawn("python3", ["-c", script, path, String(lengthBytes)]);
  const bytes = buffer(child.stdout);
  expect(String(await once(child.stderr, "data"))).toBe("open");
  const beginRead = async (): Promise<void> => {
    child.stdin.write("r");
    await expect.poll(() => readFileSync(`/proc/${child.pid}/wchan`, "utf8"), { timeout: 40_000 }).toMatch(/folio|page|fuse|request/);
  };
  return { beginRead, bytes, [Symbol.dispose]: () => void child.kill("SIGKILL") };
}
