import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { jsonText, mountName, shellWord, shownText } from "./shown-text.ts";
import { jsonLogger } from "./system.ts";

test("a line stays a line, and a terminal gets no orders", () => {
  expect(shownText("a\nb\tc\r\u001B[31m\u0085ü 文")).toBe("a\\nb\\tc\\r\\x1b[31m\\x85ü 文");
});

test.each(["/srv/d1", "10.0.0.5:9400", "/mnt/my files", "it's", "a\nb", "\\back\\slash", '$HOME `x` "y"', "tab\there's \\n"])(
  "bash reads %j back as it was",
  (text) => {
    expect(execFileSync("bash", ["-c", `printf %s ${shellWord(text)}`], { encoding: "utf8" })).toBe(text);
  },
);

test("what needs no quotes gets none", () => {
  expect(shellWord("/srv/d1")).toBe("/srv/d1");
  expect(shellWord("/mnt/my files")).toBe("'/mnt/my files'");
});

test("a mount without a name is known by its session", () => {
  expect(mountName({ clientId: "0123456789", host: "", mountpoint: "" })).toBe("with the session 01234567");
});

const tricky = "a\u009B31m\u202Efdp\u200B\u2028\u007F\u{E0041}\n😀";

test("marks that turn or hide text become escapes", () => {
  expect(shownText(tricky)).toBe("a\\x9b31m\\u202efdp\\u200b\\u2028\\x7f\\U000e0041\\n😀");
  expect(execFileSync("bash", ["-c", `printf %s ${shellWord(tricky)}`], { encoding: "utf8", env: { LC_ALL: "C" } })).toBe(tricky);
});

test("JSON and log lines have escapes, and read back exactly", () => {
  let logged = "";
  jsonLogger((line) => (logged = line), "info").info("x", { [tricky]: tricky });
  for (const text of [jsonText({ [tricky]: tricky }, 2), logged]) {
    expect(text).toMatch(/^[\n -~😀]+$/u);
    expect(JSON.parse(text)).toMatchObject({ [tricky]: tricky });
  }
});
