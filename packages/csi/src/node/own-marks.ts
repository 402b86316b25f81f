/**
 * The writer marks that this node has set (writer-mark.ts). Unpublishing needs no server, so a mark
 * is removed later, perhaps by the next pod. An empty file in the state directory recalls each one.
 *
 * Invariant: the file exists before the mark, and the mark before the target. They go in reverse.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { CfsError, unless } from "@cfs/core";
import type { ErrorCode, Logger } from "@cfs/core";
import { writerMark } from "../writer-mark.ts";
import type { Targets } from "./targets.ts";

export interface OwnMarksParts {
  /** Calls `directoryMark` of the mount. */
  readonly ask: (args: object, signal?: AbortSignal) => Promise<unknown>;
  readonly targets: Pick<Targets, "some">;
  readonly logger: Logger;
}

/** A pod must also start on full drives, where it may be the one that frees space. */
const unmarkable: readonly ErrorCode[] = ["NO_SPACE", "QUOTA", "READ_ONLY", "NOT_PERMITTED"];

export class OwnMarks {
  readonly #parts: OwnMarksParts;
  readonly #nodeId: string;
  readonly #folder: string;
  /** By the path of the volume. */
  readonly #marks = new Map<string, { publishCount: number; removal: Promise<void> | null }>();

  constructor(parts: OwnMarksParts, nodeId: string, stateFolder: string) {
    [this.#parts, this.#nodeId, this.#folder] = [parts, nodeId, `${stateFolder}/marks`];
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(this.#folder))
      this.#marks.set(Buffer.from(name, "base64url").toString(), { publishCount: 0, removal: null });
  }

  #fileOf(path: string): string {
    return `${this.#folder}/${Buffer.from(path).toString("base64url")}`;
  }

  /** `publish` must make a target, or the next sweep removes the mark. */
  async provide(path: string, signal: AbortSignal, publish: () => Promise<void>): Promise<void> {
    const mark = this.#marks.get(path) ?? { publishCount: 0, removal: null };
    this.#marks.set(path, mark);
    mark.publishCount++;
    try {
      await mark.removal;
      writeFileSync(this.#fileOf(path), "");
      if ((await unless(unmarkable, () => this.#parts.ask({ ...writerMark(path, this.#nodeId), isSet: true }, signal))) === null)
        this.#parts.logger.warn("the parent of a volume is full or locked, so a forced detach will not wait for this node", { path });
      await publish();
    } finally {
      mark.publishCount--;
    }
  }

  /** Removes the marks of volumes without a target. The next sweep repeats what fails. */
  async sweep(): Promise<void> {
    for (const [path, mark] of this.#marks) {
      if (mark.publishCount > 0 || mark.removal !== null || this.#parts.targets.some((one) => one.path === path)) continue;
      await (mark.removal = this.#remove(path).finally(() => (mark.removal = null)));
    }
  }

  async #remove(path: string): Promise<void> {
    try {
      await unless(["NOT_FOUND", "NOT_DIRECTORY"], () => this.#parts.ask(writerMark(path, this.#nodeId)));
      rmSync(this.#fileOf(path), { force: true });
      if (this.#marks.get(path)?.publishCount === 0) this.#marks.delete(path);
    } catch (reason) {
      this.#parts.logger.debug("the writer mark of a volume stays", { path, reason: CfsError.from(reason).text });
    }
  }
}
