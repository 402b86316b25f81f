import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { openInBrowser } from "./dashboard.ts";

test("the browser gets a private file, and never the link as an argument", async () => {
  const folder = mkdtempSync(`${tmpdir()}/cfs-browser-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const link = { url: 'http://127.0.0.1:9401/dashboard/#a"b', isLocal: true, host: hostname() };
  const notesOf = async (env: Record<string, string>, host = link.host): Promise<string> => {
    const { ui, errText } = memoryUi({ isTerminal: true });
    await openInBrowser({ ...link, host }, ui, { PATH: folder, XDG_RUNTIME_DIR: folder, ...env });
    return errText();
  };
  expect(await notesOf({ DISPLAY: ":0" })).toContain("open the link yourself");
  writeFileSync(`${folder}/xdg-open`, `#!/bin/sh\necho "$@" >${folder}/opened\n`, { mode: 0o755 });
  expect([await notesOf({}), await notesOf({ DISPLAY: ":0" }, "another-host")]).toEqual(["", ""]);
  expect(await notesOf({ DISPLAY: ":0" })).toContain("your browser opens it");
  const page = `${folder}/cfs-dashboard.html`;
  await expect.poll(() => readFileSync(`${folder}/opened`, "utf8"), { timeout: 30_000 }).toBe(`${page}\n`);
  expect(readFileSync(page, "utf8")).toContain("url=http://127.0.0.1:9401/dashboard/#a&#34;b");
  expect(statSync(page).mode & 0o777).toBe(0o600);
});
