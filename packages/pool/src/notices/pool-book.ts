/**
 * The book of a pool's notices. It lies beside the configuration, so it wakes no drive:
 *
 *     CONFIG.notices         written only by commands
 *     CONFIG.notices-sent    written only by the mounted pool
 *     CONFIG.notices-key     seals the routes in both; a command locks it
 *
 * Each side merges both files, so commands work whether the pool is mounted or not.
 */
import { closeSync } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { hostname } from "node:os";
import { CfsError, shellWord, silentLogger, systemClock, systemRandom } from "@cfs/core";
import { type Book, type NewTarget, Notifier, Sealer, type Source, type TargetState } from "@cfs/notices";
import type { Config } from "../config.ts";
import { lockLabel } from "../drives/drive.ts";
import { bytePath } from "../paths.ts";
import { refusal } from "../refusal.ts";
import { replaceFile } from "../replace-file.ts";

type Ending = "notices" | "notices-sent";

export function sourceOf({ path }: Config): Source {
  return {
    name: `pool on ${hostname()}`,
    sender: `the pool of ${path}`,
    dashboard: "",
    statusCommand: `cfs pool status -c ${shellWord(path)}`,
  };
}

export class PoolBook {
  readonly sealer: Sealer;
  readonly #path: string;
  readonly #versions = new Map<Ending, string>();

  constructor({ path }: Config) {
    this.#path = path;
    this.sealer = new Sealer(systemRandom(), `${path}.notices-key`);
  }

  /** Only files that have changed. So a damaged one throws once, and not at each look. */
  async readInto(notifier: Notifier): Promise<void> {
    for (const ending of ["notices", "notices-sent"] as const) {
      const file = `${this.#path}.${ending}`;
      const version = await stat(file).then(
        ({ ino, ctimeMs }) => `${ino} ${ctimeMs}`,
        () => "",
      );
      if (version === "" || version === this.#versions.get(ending)) continue;
      const text = await readFile(file, "utf8");
      this.#versions.set(ending, version);
      const book = await this.sealer.open(text).catch((reason: unknown) => {
        const { code, text: why } = CfsError.from(reason);
        throw refusal(code, `${file}: ${why}`, "remove this file, and see: cfs pool notify list");
      });
      notifier.merge(book);
    }
  }

  async write(ending: Ending, book: Book): Promise<void> {
    await replaceFile(`${this.#path}.${ending}`, await this.sealer.seal(book));
  }
}

export interface TargetList {
  readonly targets: readonly TargetState[];
}

/** The same as the admin calls of a cluster. */
export interface PoolNoticeCalls {
  noticeList(): Promise<TargetList>;
  noticeAdd(request: NewTarget): Promise<TargetList>;
  noticeTest(request: { readonly name: string }): Promise<TargetList>;
  noticeRemove(request: { readonly name: string }): Promise<TargetList>;
}

function lockKey({ keyPath }: Sealer): number {
  try {
    return lockLabel(bytePath(keyPath));
  } catch (reason) {
    throw reason instanceof CfsError
      ? refusal("BUSY", "another command changes the notices of this pool", "try again when it has ended")
      : reason;
  }
}

export function poolNoticeCalls(config: Config, signal: AbortSignal): PoolNoticeCalls {
  const files = new PoolBook(config);
  const notifier = new Notifier({
    clock: systemClock(),
    logger: silentLogger,
    source: () => sourceOf(config),
    keep: () => Promise.resolve(),
    signal,
  });
  const noticeList = async (): Promise<TargetList> => {
    await files.readInto(notifier);
    return { targets: notifier.list() };
  };
  const change = async (work: () => void | Promise<void>): Promise<TargetList> => {
    await files.sealer.key();
    using stack = new DisposableStack();
    stack.adopt(lockKey(files.sealer), closeSync);
    await files.readInto(notifier);
    const before = notifier.book;
    try {
      await work();
    } finally {
      // A test that fails is recorded too.
      if (notifier.book !== before) await files.write("notices", notifier.book);
      signal.throwIfAborted();
    }
    return { targets: notifier.list() };
  };
  return {
    noticeList,
    noticeAdd: (request) => change(() => notifier.add(request)),
    noticeTest: ({ name }) => change(() => notifier.test(name)),
    noticeRemove: ({ name }) => change(() => notifier.remove(name)),
  };
}
