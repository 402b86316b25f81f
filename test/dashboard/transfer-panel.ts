/** Uploads and downloads on the page Files, as a person makes them. */
import { readFile } from "node:fs/promises";
import type { Download, Page } from "playwright-core";
import { expectText } from "../insight/browser.ts";

export class TransferPanel {
  readonly #page: Page;

  constructor(page: Page) {
    this.#page = page;
  }

  async goTo(path: string, snapshot = ""): Promise<void> {
    await this.#page.goto(new URL(`/dashboard/files?${new URLSearchParams({ path, snapshot }).toString()}`, this.#page.url()).href);
  }

  press(name: string): Promise<void> {
    return this.#page.getByRole("button", { name, exact: true }).first().click();
  }

  says(text: string | RegExp): Promise<void> {
    return expectText(this.#page, "Uploads and downloads", text);
  }

  async choose(files: Readonly<Record<string, string | Buffer>>, mimeType = "text/html"): Promise<void> {
    const [chooser] = await Promise.all([this.#page.waitForEvent("filechooser"), this.press("Upload files")]);
    await chooser.setFiles(Object.entries(files).map(([name, content]) => ({ name, mimeType, buffer: Buffer.from(content) })));
  }

  /** Holds each piece of an upload but its first, until `release`. */
  async holdPieces(): Promise<{ readonly whenHeld: Promise<void>; readonly release: () => Promise<void> }> {
    const [held, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await this.#page.route("**/api/upload-piece", async (route) => {
      if (route.request().headers()["x-cfs-offset"] !== "0") await (held.resolve(), released.promise);
      await route.continue();
    });
    return { whenHeld: held.promise, release: () => (released.resolve(), this.#page.unrouteAll({ behavior: "wait" })) };
  }

  /** Waits for the outcome, and takes it off the list. */
  async finish(outcome: string | RegExp = "1 file: 1 done"): Promise<void> {
    await this.says(outcome);
    await this.press("Clear the list");
  }

  /** `what` is the path, and " from SNAPSHOT" for an old version. */
  async download(what: string): Promise<{ readonly download: Download; readonly bytes: Buffer }> {
    const [download] = await Promise.all([this.#page.waitForEvent("download"), this.press(`Download ${what}`)]);
    const bytes = await readFile(await download.path());
    await this.finish();
    return { download, bytes };
  }
}
