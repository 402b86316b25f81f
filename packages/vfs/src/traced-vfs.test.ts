/** What a front end relies on stays true of a traced `Vfs`. */
import { tracing } from "@cfs/core";
import type { Span, Tracer } from "@cfs/core";
import { expect, onTestFinished, test } from "vitest";
import type { Vfs } from "./ports/vfs.ts";
import { tracedVfs } from "./traced-vfs.ts";

class Fake {
  readonly #change = Promise.resolve();
  #listener: Vfs["onInvalidate"] = null;

  get onInvalidate(): Vfs["onInvalidate"] {
    return this.#listener;
  }

  set onInvalidate(listener: Vfs["onInvalidate"]) {
    this.#listener = listener;
  }

  unlink(): Promise<void> {
    return this.#change;
  }

  isOwn(change: unknown): boolean {
    return change === this.#change;
  }

  syncAll(): void {}
}

const newVfs = (): Fake & Vfs => new Fake() as Fake & Vfs;

test("without a tracer it is the same object", () => {
  const vfs = newVfs();
  expect(tracedVfs(vfs)).toBe(vfs);
});

test("promises and listeners keep their identity, and one sync joins a sampled change", async () => {
  const [ended, choices] = [[] as string[], [true]];
  const spanOf = (name: string): Span => ({ context: null, child: (own) => spanOf(`${name} > ${own}`), end: () => void ended.push(name) });
  const within: Tracer["within"] = (_, work) => work();
  tracing.tracer = { samples: () => choices.shift() ?? false, begin: spanOf, within } as unknown as Tracer;
  onTestFinished(() => void (tracing.tracer = null));
  const vfs = tracedVfs(newVfs());
  for (const listener of [(): void => undefined, null]) {
    vfs.onInvalidate = listener;
    expect(vfs.onInvalidate).toBe(listener);
  }
  expect([vfs.isOwn(vfs.unlink()), vfs.isOwn(vfs.unlink()), ended]).toEqual([true, true, []]);
  await vfs.unlink();
  for (let count = 0; count < 2; count++) vfs.syncAll();
  expect(ended).toEqual(["unlink", "unlink > syncAll"]);
});
