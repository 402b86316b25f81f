import { expect, onTestFinished, test, vi } from "vitest";
import { Child } from "./child.ts";
import { CfsError } from "./errors.ts";
import { ManualClock } from "./testing/index.ts";

type Calls = Record<"ask" | "variables" | "fail" | "disconnect", (text?: string) => Promise<unknown>>;

function start(argument = "same", clock = new ManualClock()): Child<Calls> {
  const child = new Child<Calls>(
    { clock, answer: async (name) => name },
    {
      url: new URL("./testing/child-program.ts", import.meta.url),
      argument,
      heapFlags: [],
      passedVariables: /^CHILD_PASSED$/,
      env: { CHILD_SET: "1" },
      errorOf: ({ why }) => new CfsError("IO", why),
    },
  );
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    child.kill("the test is over");
    await child.ended;
  });
  return child;
}

test("a child gets only the variables that its program names", async () => {
  vi.stubEnv("CHILD_PASSED", "1");
  vi.stubEnv("CHILD_SECRET", "1");
  expect(await start().calls.variables()).toEqual(["CHILD_PASSED", "CHILD_SET"]);
});

test("calls fail with the begin of its last words, also later ones", async () => {
  const child = start();
  await expect(child.calls.fail("x".repeat(3_000))).rejects.toThrow(/^IO: x{2000}$/);
  await expect(child.calls.ask()).rejects.toThrow("xxx");
});

test("a child is ended two minutes after its last message", async () => {
  const clock = new ManualClock();
  const child = start("same", clock);
  for (let round = 0; round < 2; round++) {
    clock.advance(119_000);
    expect(await child.calls.ask()).toBe("greet");
  }
  clock.advance(122_000);
  child.kill("a later reason");
  expect(await child.ended).toEqual({ lastWords: "", why: "it has hung for 2 minutes", hasHung: true });
});

test("a child ends when its parent has another protocol, or is gone", async () => {
  await expect(start("other").calls.ask()).rejects.toThrow("cfs was upgraded");
  await expect(start().calls.disconnect()).rejects.toThrow("SIGKILL");
});
