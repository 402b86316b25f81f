/** Compares the last snapshots of both sites by paths and digests. It relies on no stored state. */
import { allEnded, inParallel } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import type { Listed, Replies } from "./message-format.ts";
import { hasSameAttributes, isSameKind, nodeOf } from "./nodes.ts";
import type { Ask } from "./peer.ts";
import type { Verification } from "./ports.ts";
import { malformed } from "./shape-format.ts";
import type { SharedTree } from "./shared-tree.ts";
import { isUnfinished } from "./site-drafts.ts";
import type { Site } from "./site.ts";

type Difference = Verification["differences"][number];

export interface VerifyParts {
  readonly site: Site;
  readonly base: SharedTree;
  readonly ask: Ask;
  readonly wasInSync: boolean;
  readonly onProgress: ((soFar: Verification) => void) | undefined;
}

const differencesMax = 1_000;

export class Verifier {
  readonly #parts: VerifyParts;
  readonly #found = { entryCount: 0, bytes: 0, differenceCount: 0, differences: [] as Difference[] };
  /** So many more directories may be compared at the same time. */
  #freeCount = 8;

  constructor(parts: VerifyParts) {
    this.#parts = parts;
  }

  get #result(): Verification {
    return { ...this.#found, wasInSync: this.#parts.wasInSync };
  }

  async run(): Promise<Verification> {
    await this.#directory([], (await this.#parts.base.at([])) as Inode);
    return this.#result;
  }

  #differs(names: readonly Name[], what: Difference["what"]): void {
    if (this.#found.differenceCount++ < differencesMax) this.#found.differences.push({ path: `/${names.join("/")}`, what });
  }

  /** Cookies are hashes of names, so both sites list in the same order. */
  async #directory(names: readonly Name[], directory: Inode): Promise<void> {
    const { base, ask, onProgress } = this.#parts;
    const pages = base.pages(directory);
    let own = (await pages.next()).value;
    for (let after: number | null = 0; after !== null;) {
      const { entries, next }: Replies["list"] = await ask<"list">({ type: "list", names, after });
      if (next !== null && next <= after) malformed("a listing that does not advance");
      const theirs = new Map(entries.filter(({ name }) => !isUnfinished(name)).map((entry) => [entry.name, entry]));
      const pairs: [Listed, Inode][] = [];
      for (; own !== undefined; own = (await pages.next()).value) {
        for (const { name, inode, cookie } of own) {
          if (cookie <= after || cookie > (next ?? Infinity)) continue;
          const listed = theirs.get(name);
          if (listed === undefined) this.#differs([...names, name], "only here");
          else pairs.push([listed, inode]);
          theirs.delete(name);
        }
        if ((own.at(-1)?.cookie ?? 0) > (next ?? Infinity)) break;
      }
      for (const name of theirs.keys()) this.#differs([...names, name], "only there");
      await inParallel(pairs, 4, ([listed, inode]) => this.#entry([...names, listed.name], listed, inode));
      onProgress?.(this.#result);
      await this.#below(names, pairs);
      after = next;
    }
  }

  async #below(names: readonly Name[], pairs: readonly [Listed, Inode][]): Promise<void> {
    const open = pairs.filter(([{ node }, { kind }]) => kind === "directory" && node.kind === kind);
    const work = async (): Promise<void> => {
      for (let pair = open.pop(); pair !== undefined; pair = open.pop()) await this.#directory([...names, pair[0].name], pair[1]);
    };
    const length = Math.max(0, Math.min(this.#freeCount, open.length - 1));
    this.#freeCount -= length;
    await allEnded([work(), ...Array.from({ length }, () => work().finally(() => this.#freeCount++))]);
  }

  async #entry(names: readonly Name[], { node, hash }: Listed, inode: Inode): Promise<void> {
    const { site, base, ask } = this.#parts;
    const own = await nodeOf(base.source, inode);
    const matches = (): Promise<boolean> =>
      base.contents.matches(inode, async (offsetBytes) =>
        hash === null ? ask<"digest">({ type: "digest", file: { type: "path", names }, offsetBytes }) : { hash, nextBytes: node.sizeBytes },
      );
    if (!isSameKind(own, node) || own.sizeBytes !== node.sizeBytes || (own.kind === "file" && !(await matches())))
      this.#differs(names, "content");
    else if (!hasSameAttributes(own, site.ids.inward(node))) this.#differs(names, "attributes");
    this.#found.entryCount++;
    this.#found.bytes += own.sizeBytes;
  }
}
