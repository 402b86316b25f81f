/** A process that would never end by itself, nor by its own timers, ends when it was told to. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const program = `
  import { exitAfter } from ${JSON.stringify(fileURLToPath(new URL("exit.ts", import.meta.url)))};
  exitAfter(200, 7, "it hung\\n");
  while (true);
`;

test("a process whose event loop is blocked ends with the status and the last words that it was given", () => {
  const args = ["--conditions=cfs-source", "--input-type=module", "--eval", program];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 20_000 });
  expect([status, stderr]).toEqual([7, "it hung\n"]);
});

test.each([
  ["process.exit(7)", 7],
  ['setImmediate(() => { throw new Error("a defect"); })', 1],
])("a process that hangs on its way out after %s ends with its status", (ending, expected) => {
  const code = `
    import { guardExit } from ${JSON.stringify(fileURLToPath(new URL("exit.ts", import.meta.url)))};
    guardExit();
    process.on("exit", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
    ${ending};`;
  const args = ["--conditions=cfs-source", "--input-type=module", "--eval", code];
  expect(spawnSync(process.execPath, args, { timeout: 20_000, killSignal: "SIGKILL" }).status).toBe(expected);
});
