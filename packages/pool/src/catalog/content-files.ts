/** Saves the catalog to all content files. A commit is durable when each working copy has it. */
import { CfsError, type Logger } from "@cfs/core";
import type { Drives } from "../drives/drives.ts";
import { refusal } from "../refusal.ts";
import type { Catalog } from "./catalog.ts";
import { ContentFile, framesOf } from "./content-file.ts";
import { RecordWriter } from "./records.ts";

const freedBytesMin = 1 << 20;

export interface ContentFilesParts {
  readonly catalog: Catalog;
  readonly logger: Logger;
  readonly drives: Drives;
}

export class ContentFiles {
  readonly #parts: ContentFilesParts;
  files: readonly ContentFile[];
  #savedHeader = "";
  #rewrites: "none" | "failed" | "all" = "failed";

  constructor(parts: ContentFilesParts, files: readonly ContentFile[]) {
    this.#parts = parts;
    this.files = files;
  }

  get hasChanges(): boolean {
    const { tree, changedBodies, header } = this.#parts.catalog;
    const mustRewrite = this.#rewrites !== "none" || this.#hasShrunk;
    return tree.changed.size + changedBodies.size > 0 || mustRewrite || JSON.stringify(header) !== this.#savedHeader;
  }

  /** A delete adds only a few bytes to a file, so its length does not show that a rewrite helps. */
  get #hasShrunk(): boolean {
    const { freedBytes } = this.#parts.catalog.tree;
    return freedBytes > freedBytesMin && this.files.some(({ problem, sizeBytes }) => problem === null && 4 * freedBytes > sizeBytes);
  }

  get #reachable(): ContentFile[] {
    return this.files.filter(({ path }) => !this.#parts.drives.isOnMissingDrive(path));
  }

  async setPaths(paths: readonly string[]): Promise<void> {
    const known = this.files;
    const files = paths.map((path) => known.find((file) => file.path === path) ?? new ContentFile(path));
    for (const file of files.filter((one) => !known.includes(one))) {
      await file.scan();
      file.problem = "it is not written yet";
    }
    this.files = files;
    this.retry();
  }

  /** The next commit rewrites the copies that are not current. */
  retry(): void {
    if (this.#rewrites === "none" && this.#reachable.some(({ problem }) => problem !== null)) this.#rewrites = "failed";
  }

  /** For changes that are too many to be listed. */
  rewriteAll(): void {
    this.#rewrites = "all";
  }

  /** Reads all copies again, between two commits. Returns those that are not current. */
  async verify(): Promise<ContentFile[]> {
    const { seq, poolId } = this.#parts.catalog;
    for (const file of this.#reachable) {
      await file.scan();
      if (file.seq !== seq || file.poolId !== poolId) file.problem ??= "it is damaged or old";
    }
    this.retry();
    return this.#reachable.filter(({ problem }) => problem !== null);
  }

  /**
   * Takes the tree as it is now. The result saves it with the bodies and stripes of that later
   * time.
   */
  begin(): (seq: number) => Promise<void> {
    const { catalog, drives } = this.#parts;
    const rewrites = this.#rewrites;
    const hasShrunk = this.#hasShrunk;
    if (hasShrunk) catalog.tree.freedBytes = 0;
    const isLong = (file: ContentFile): boolean =>
      hasShrunk || file.isLong(drives.holding(file.path)?.freeBytes ?? Number.POSITIVE_INFINITY);
    const due = this.#reachable.filter((file) => (file.problem === null ? isLong(file) || rewrites === "all" : rewrites !== "none"));
    const whole = due.length > 0 ? new RecordWriter(catalog, true) : null;
    const changes = new RecordWriter(catalog, false);
    this.#rewrites = "none";
    catalog.tree.changed.clear();
    catalog.accessed.clear();
    return async (seq) => {
      const header = JSON.stringify(catalog.header);
      const all = framesOf(catalog.poolId, seq, whole?.finish(header) ?? []);
      const added = framesOf(catalog.poolId, seq, changes.finish(header === this.#savedHeader ? null : header));
      this.#savedHeader = header;
      catalog.changedBodies.clear();
      catalog.stripes.changed.clear();
      await Promise.all(this.files.map((file) => this.#save(file, due.includes(file) ? all : null, rewrites === "all" ? null : added)));
      for (const drive of drives.all) drive.contentBytes = 0;
      for (const { path, sizeBytes } of this.files) {
        const drive = drives.holding(path);
        if (drive !== undefined) drive.contentBytes += sizeBytes;
      }
      if (this.files.every(({ problem }) => problem !== null)) {
        const problems = this.files.map(({ path, problem }) => `${path}: ${problem}`).join("; ");
        throw refusal("IO", `no content file can be written (${problems})`, "check these drives or add a content line, then mount again");
      }
      catalog.seq = seq;
    };
  }

  async #save(file: ContentFile, all: readonly Buffer[] | null, added: readonly Buffer[] | null): Promise<void> {
    try {
      if (this.#parts.drives.isOnMissingDrive(file.path)) file.problem = "its drive is missing";
      else if (all !== null) await file.rewrite(all);
      else if (file.problem === null && added !== null) await file.append(added);
    } catch (reason) {
      // A nearly full drive may have space for the changes, but not for a second copy.
      if (all !== null && added !== null && file.problem === null) return this.#save(file, null, added);
      file.problem = CfsError.from(reason).text;
      if (all === null) this.retry();
      this.#parts.logger.warn("a content file is not current", { path: file.path, reason: file.problem });
    }
  }
}
