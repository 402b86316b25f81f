/** A person pastes the token long after the program has begun to read. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { expect, test } from "vitest";

test("the token may come late", async () => {
  // The import of node:process opens stdin, and a read does not block from then on.
  const code = `import { stderr, stdout } from "node:process";
    import { tokenText } from "${new URL("token-input.ts", import.meta.url).href}";
    const reading = tokenText("-", new AbortController().signal);
    stderr.write("reads");
    stdout.write(await reading);`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", code]);
  await once(child.stderr, "data");
  child.stdin.end("to\r\n ken\n");
  expect(await text(child.stdout)).toBe("token");
});
