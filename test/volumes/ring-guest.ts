/** One QEMU process for the guest of src/ring.s, with its monitor. */
import { spawn } from "node:child_process";
import type { ChildProcessWithoutNullStreams } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { assert, vi } from "vitest";
import type { Site } from "./site.ts";

export const qemu = "/usr/bin/qemu-system-x86_64";
export const patience = { timeout: 90_000 } as const;
type Reply = Readonly<Record<string, unknown>>;

export class RingGuest implements AsyncDisposable {
  readonly ended: Promise<unknown>;
  readonly #path: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string, undefined>;

  private constructor(site: Site, drive: string, flags: readonly string[]) {
    this.#path = site.path(randomUUID());
    const machine = "-nodefaults -display none -accel tcg -m 8 -qmp stdio".split(" ");
    this.#child = spawn(qemu, [...machine, "-debugcon", `file:${this.#path}`, "-drive", drive, ...flags], { env: site.env });
    this.#child.stderr.on("data", (text) => (site.log += String(text)));
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.ended = once(this.#child, "exit");
  }

  static async start(site: Site, drive: string, ...flags: string[]): Promise<RingGuest> {
    const guest = new RingGuest(site, drive, flags);
    await guest.ask("qmp_capabilities");
    return guest;
  }

  get output(): string {
    return readFileSync(this.#path, "latin1");
  }

  async ask(execute: string, fields: object = {}): Promise<Reply> {
    this.#child.stdin.write(`${JSON.stringify({ execute, arguments: fields })}\n`);
    for (;;) {
      const { done, value } = await this.#lines.next();
      if (done === true) throw new Error(`QEMU has ended before its reply to ${execute}`);
      const reply = JSON.parse(value) as Reply;
      if ("error" in reply) throw new Error(`${execute}: ${value}`);
      if ("return" in reply) return reply["return"] as Reply;
    }
  }

  /** Waits until the guest has verified all that it wrote before the call, and some more. */
  async expectRunning(): Promise<void> {
    const goal = this.output.length + 96;
    await vi.waitUntil(() => this.output.length >= goal || /[WE]/.test(this.output), patience);
    assert.equal(this.output.replaceAll(".", ""), "");
  }

  async beginMigration(target: RingGuest, bytesPerSecond: number = 2 ** 30): Promise<void> {
    const uri = `unix:${target.#path}.sock`;
    await target.ask("migrate-incoming", { uri });
    await this.ask("migrate-set-parameters", { "max-bandwidth": bytesPerSecond });
    await this.ask("migrate", { uri });
  }

  async expectMigration(status: string): Promise<void> {
    await vi.waitFor(async () => assert.equal((await this.ask("query-migrate"))["status"], status), patience);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.ended;
  }
}
