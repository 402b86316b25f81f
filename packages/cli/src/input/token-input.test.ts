/** A person pastes the token long after the program has begun to read. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { expect, test, vi } from "vitest";
import { tokenText } from "./token-input.ts";

test("the token may come late", async () => {
  // The import of node:process opens stdin, and a read does not block from then on.
  const code = `import { stderr, stdout } from "node:process";
    import { tokenText } from "${new URL("token-input.ts", import.meta.url).href}";
    const reading = tokenText("-", new AbortController().signal);
    stderr.write("reads");
    stdout.write(await reading);`;
  const child = spawn(process.execPath, ["--conditions=cfs-source", "--input-type=module", "--eval", code], { timeout: 30_000 });
  await once(child.stderr, "data");
  child.stdin.end("to\r\n ken\n");
  expect(await text(child.stdout)).toBe("token");
});

test("an input without an end is refused", async () => {
  const endless = new Readable({ read: () => void endless.push(Buffer.alloc(4096, "y")) });
  using _stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(endless as typeof process.stdin);
  await expect(tokenText("-", new AbortController().signal)).rejects.toThrow("more than 64 KiB");
});
