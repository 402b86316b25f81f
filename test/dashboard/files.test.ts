/** Needs root, FUSE and Chromium. The page Files, on three servers without certificates. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Operator } from "../cluster/operator.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { Dialog } from "./dialog.ts";
import { TransferPanel } from "./transfer-panel.ts";

const odd = "<b>50% &+#?\n";
const oddShown = String.raw`<b>50% &+#?\x0a`;

const press = (page: Page, name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();
const follow = (page: Page, name: string): Promise<void> => page.getByRole("link", { name, exact: true }).first().click();
const expectDialog = (page: Page, text: string): Promise<void> => page.getByRole("dialog").getByText(text).waitFor();

async function submit(page: Page): Promise<void> {
  await press(page, "Restore");
  await expectDialog(page, "is restored");
  await press(page, "Close");
}

async function restoreDeletedDirectory(page: Page): Promise<void> {
  await follow(page, "Files");
  await press(page, `Restore /data/${oddShown} from the trash`);
  await expectDialog(page, "2 entries with 4 B");
  await expectAccessible(page);
  await submit(page);
  await page.reload();
  await expectText(page, "Restores", /done[^]*Brought 2 entries back/);
  await expectText(page, "Present files", /data\s+about 1.0\d MiB/);
  await follow(page, "data");
  await expectText(page, "What holds here", /trash\s+1d\s+\/data/);
  await expectAccessible(page);
}

async function restoreOldVersion(page: Page): Promise<void> {
  await follow(page, "monday");
  await expectText(page, "In the snapshot monday", /small\s+gone now/);
  await expectAccessible(page);
  await follow(page, oddShown);
  await press(page, `Restore /data/${oddShown}/file from monday`);
  await expectDialog(page, "Newer changes go away");
  await press(page, "Under a new name");
  await expectDialog(page, "Nothing is replaced");
  await submit(page);
}

async function undoFinishedRestore(page: Page, operator: Operator): Promise<void> {
  const at = (name: string): string => join(operator.mount.path, "data", name);
  const run = async (title: string, result: string): Promise<void> => {
    const dialog = await Dialog.open(page, title);
    await dialog.confirm("data");
    await dialog.finish(result);
  };
  for (const name of ["held", "newer"]) await writeFile(at(name), name, { flush: true });
  await operator.must("admin retention hold /data/held");
  await run("Restore /data from monday", "Remove the cause");
  await operator.must("admin retention release /data/held");
  await run("Finish the restore of /data", "is restored");
  await expectAccessible(page);
  await run("Undo all runs of the restore of /data", "is restored");
  expect(await readFile(at("newer"), "utf8")).toBe("newer");
}

async function moveFileWithServerDown(page: Page, onMount: string): Promise<void> {
  const [panel, up] = [new TransferPanel(page), randomBytes(3 << 20)];
  await panel.goTo("/data");
  await panel.choose({ up });
  await panel.finish();
  expect([up.equals(await readFile(onMount)), up.equals((await panel.download("/data/up")).bytes)]).toEqual([true, true]);
}

async function filterLargeDirectory(page: Page, operator: Operator): Promise<void> {
  execFileSync("sh", ["-ec", "mkdir many; cd many; seq -f name-%04g 1200 | xargs touch; echo text >name-0777; sync name-0777 ."], {
    cwd: operator.mount.path,
  });
  await follow(page, "Back to the present");
  await page.getByLabel("Go to a name or path").fill("/many");
  await press(page, "Go");
  await expectText(page, "Present files", /1,200 entries[^]*name-0001[^]*1 to 25 of 1,200/);
  execFileSync("sh", ["-ec", "rm many/name-000[12]; sync many"], { cwd: operator.mount.path });
  await page.getByRole("group", { name: "Pages: Entries", exact: true }).getByText("Next").press("Enter");
  await expectText(page, "Present files", /Modified\s+Action\s+name-0026[^]*24 to 48 of 1,198/i);
  await page.getByRole("group", { name: "Entries", exact: true }).getByRole("button", { name: "Size" }).press("Enter");
  await expectText(page, "Present files", /Modified\s+Action\s+name-0777[^]*1 to 25 of/i);
  await page.getByLabel("Filter: Entries", { exact: true }).fill("NAME 99");
  await expect.poll(() => page.getByRole("link", { name: /^name-/ }).count(), { timeout: 60_000 }).toBe(21);
  await expectAccessible(page);
  await page.route("**/browseDirectory", async (route) => {
    const reply = (await (await route.fetch()).json()) as { page?: object };
    await route.fulfill({ json: { ...reply, page: { ...reply.page, readCount: 500_000 } } });
  });
  await page.getByLabel("Filter: Entries", { exact: true }).fill("other");
  await expectText(page, "Present files", /^(?![^]*No row fits)[^]*500,000 rows so far/);
  await page.unrouteAll({ behavior: "wait" });
  await expectText(page, "Present files", /No row fits/);
}

test.skipIf(whySkipped("the page Files") !== null)(
  "files come back in a browser, also when the server of a restore dies",
  { timeout: 360_000 },
  async () => {
    await buildDashboard();
    await Operator.with({ drives: 1 }, async (operator) => {
      const at = (...names: string[]): string => join(operator.mount.path, "data", ...names);
      await operator.write("data", 1);
      await mkdir(at(odd));
      await writeFile(at(odd, "file"), "old");
      await operator.must("policy set /data trash=1d");
      await operator.must("admin snapshot create /data --name monday");
      await writeFile(at(odd, "file"), "next");
      for (const name of [odd, "small"]) await rm(at(name), { recursive: true });
      const coordinator = await operator.cluster.serving();
      const other = operator.cluster.nodes.find((node) => node !== coordinator);
      const { url } = JSON.parse(await operator.must("admin dashboard --json", other)) as { url: string };
      const { page, troubles } = await openTab(await openBrowser(), url);
      await restoreDeletedDirectory(page);
      await restoreOldVersion(page);
      expect(await Promise.all(["file", "file-restored"].map((name) => readFile(at(odd, name), "utf8")))).toEqual(["next", "old"]);

      await filterLargeDirectory(page, operator);
      await follow(page, "Snapshots");
      await undoFinishedRestore(page, operator);
      await press(page, "Restore /data from monday");
      await page.getByLabel("Type data to confirm").fill("data");
      const frozen = page.waitForResponse(/restoreStart/).then(() => {
        const pid = Number(execFileSync("pgrep", ["-P", String(coordinator.pid), "-f", "restorer"]));
        process.kill(pid, "SIGSTOP");
        return pid;
      });
      const [pid] = await Promise.all([frozen, press(page, "Restore")]);
      await page.reload();
      await expectText(page, "Restores", /running/);
      process.kill(coordinator.pid ?? NaN, "SIGSTOP");
      process.kill(pid, "SIGKILL");
      await coordinator.end("SIGKILL");
      await expectText(page, "Restores", /not complete: its server has stopped/);
      await expectAccessible(page);
      await press(page, "Finish the restore of /data");
      await page.getByLabel("Type data to confirm").fill("data");
      await submit(page);
      expect(await readdir(at(odd))).toEqual(["file"]);
      await moveFileWithServerDown(page, at("up"));
      expect(troubles).toEqual([]);
    });
  },
);
