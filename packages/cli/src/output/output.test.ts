import { expect, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { painter, renderTable, Ui } from "./output.ts";
import { Progress } from "./progress.ts";

const plain = (_style: string, text: string): string => text;

test("columns are as wide as their widest cell, numbers to the right, no blanks at the end", () => {
  const lines = renderTable(
    [{ title: "drive" }, { title: "used", align: "right" }, { title: "state" }],
    [
      ["/srv/a", "9 B", ""],
      ["/b", "12.3 GiB", "ok"],
    ],
    plain,
  );
  expect(lines).toEqual(["drive       used  state", "/srv/a       9 B", "/b      12.3 GiB  ok"]);
});

test("only colours reach the terminal as codes, and they do not count as width", () => {
  const { ui, outText } = memoryUi({ isTerminal: true });
  ui.table(
    [{ title: "" }, { title: "" }],
    [
      [ui.paint("red", "bad"), "x"],
      ["a\nb", "\u001B[31m"],
    ],
  );
  expect(outText()).toBe("\u001B[31mbad\u001B[39m   x\na\\nb  \\x1b[31m\n");
});

test("colours appear on a terminal only, and NO_COLOR and a dumb terminal switch them off", () => {
  const paintFor = (isTerminal: boolean, env: Record<string, string>): string =>
    painter({ write: () => undefined, isTerminal, columns: 80 }, env)("red", "x");
  expect(paintFor(true, {})).not.toBe("x");
  expect(paintFor(true, { NO_COLOR: "" })).not.toBe("x");
  expect([paintFor(false, {}), paintFor(true, { NO_COLOR: "1" }), paintFor(true, { TERM: "dumb" })]).toEqual(["x", "x", "x"]);
});

test("with --json only the result reaches stdout", () => {
  const memory = memoryUi({});
  memory.ui.isJson = true;
  memory.ui.print("for people");
  memory.ui.result({ count: 2n ** 60n }, () => memory.ui.print("also for people"));
  expect(JSON.parse(memory.outText())).toEqual({ count: "1152921504606846976" });
});

test.each([[{ items: [], count: 2 }], [{ error: { code: "IO" } }], [{}]])(
  "streamed items and the result %j are one JSON value",
  (result) => {
    const memory = memoryUi({});
    const ui = new Ui(memory.parts);
    ui.isJson = true;
    for (const value of ["a", { b: "\n" }]) ui.item("items", value, () => expect.unreachable());
    ui.result(result, () => expect.unreachable());
    expect(JSON.parse(memory.outText())).toEqual({ ...result, items: ["a", { b: "\n" }] });
  },
);

test.each([false, true])("no way to a terminal lets the marks of a name through; --json: %s", (isJson) => {
  const name = "a\u009B31m\u202Eb\u0007";
  const { ui, outText, errText } = memoryUi({ isTerminal: true });
  ui.isJson = isJson;
  ui.note(name);
  new Progress(ui, { label: name, unit: "items", total: null }).update(1);
  ui.item("names", name, () => ui.drawScreen([name]));
  ui.result({ name }, () => ui.table([{ title: name }], [[name]]));
  for (const mark of ["\u009B", "\u202E", "\u0007"]) expect(outText() + errText()).not.toContain(mark);
  expect(outText()).toContain(isJson ? "a\\u009b31m\\u202eb\\u0007" : "a\\x9b31m\\u202eb\\x07");
});
