/**
 * The entries that the target has refused for lack of space. They get another turn, because later
 * deletions, or the drafts of other refused files, may have freed what they need.
 */
import type { CfsError } from "@cfs/core";

const entriesMax = 100_000;

/** The path and each one above it, up to "" for the top. */
function ancestryOf(path: string): string[] {
  const names = path.split("/").filter((name) => name !== "");
  return ["", ...names.map((_, index) => names.slice(0, index + 1).join("/"))];
}

export class SpaceRefusals {
  readonly #paths: Set<string> = new Set();
  readonly #above: Set<string> = new Set();

  get isEmpty(): boolean {
    return this.#paths.size === 0;
  }

  /** False if the error is of another kind, or if there are too many. */
  add(path: string, error: CfsError): boolean {
    if ((error.code !== "QUOTA" && error.code !== "NO_SPACE") || this.#paths.size >= entriesMax) return false;
    this.#paths.add(path.replace(/\/$/, ""));
    for (const above of ancestryOf(path)) this.#above.add(above);
    return true;
  }

  /** Whether the path leads to a refused entry, or lies in a refused directory. */
  concerns(path: string): boolean {
    return this.#above.has(path) || ancestryOf(path).some((above) => this.#paths.has(above));
  }
}
