/** The dialog of a change, as a person uses it with the keyboard. */
import type { Locator, Page } from "playwright-core";
import { expect } from "vitest";

const patience = { timeout: 90_000, interval: 100 };

async function expectSoon(read: () => Promise<string>, text: string | RegExp): Promise<void> {
  await expect.poll(read, patience).toMatch(text);
}

async function expectDisabled(button: Locator): Promise<void> {
  expect(await button.isDisabled()).toBe(true);
}

export class Dialog {
  readonly box: Locator;

  private constructor(box: Locator) {
    this.box = box;
  }

  /** `title` is the name of its button. */
  static async open(page: Page, title: string | RegExp, fields: Readonly<Record<string, string>> = {}): Promise<Dialog> {
    await page.getByRole("button", { name: title, exact: true }).first().press("Enter");
    const dialog = new Dialog(page.getByRole("dialog"));
    await dialog.box.waitFor();
    await dialog.fill(fields);
    return dialog;
  }

  async fill(fields: Readonly<Record<string, string>>): Promise<void> {
    for (const [label, text] of Object.entries(fields)) await this.box.getByLabel(label, { exact: true }).fill(text);
  }

  async says(text: string | RegExp): Promise<void> {
    await expectSoon(() => this.box.innerText(), text);
  }

  /** It says so, and its button does nothing. */
  async refuses(text: string | RegExp): Promise<void> {
    await this.says(text);
    await expectDisabled(this.box.locator("[type=submit]"));
  }

  /** The last text that it offers to copy. */
  command(): Promise<string> {
    return this.box.locator(".command code").last().innerText();
  }

  async confirm(name: string): Promise<void> {
    await this.refuses("to confirm");
    await this.box.getByLabel(/to confirm$/).fill(name);
  }

  async submit(result: string | RegExp): Promise<void> {
    const button = this.box.locator("[type=submit]");
    await expectSoon(async () => ((await button.isEnabled()) ? "ready" : this.box.innerText()), /^ready$/);
    await button.press("Enter");
    await this.says(result);
  }

  async close(): Promise<void> {
    await this.box.page().keyboard.press("Escape");
    await this.box.page().locator("dialog").waitFor({ state: "detached" });
  }

  async finish(result: string | RegExp): Promise<void> {
    await this.submit(result);
    await this.close();
  }
}
