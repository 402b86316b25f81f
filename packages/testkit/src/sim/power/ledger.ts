/** Programs that append blocks with fsync, and the check that each acknowledged one is there. */
import type { Mounted } from "../mount/mount-node.ts";
import { PathShell } from "../mount/path-shell.ts";
import { SafetyViolation } from "../violation.ts";

const folderCount = 3;
/** So many blocks in a row go to one file. */
const runLength = 8;

export class Ledger {
  readonly #blockBytes: number;
  /** By path: the blocks whose fsync has returned. Each mount has files of its own. */
  readonly #synced = new Map<string, string>();
  #mountCount = 0;
  syncCount = 0;
  checkCount = 0;
  /** Is called in the event in which an fsync returns. */
  onSynced: () => void = () => undefined;

  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes;
  }

  /** Each folder lies in another shard than the root. Resolves after `count` blocks. */
  async write({ vfs }: Mounted, count: number): Promise<void> {
    const [shell, mount] = [new PathShell(vfs), ++this.#mountCount];
    const paths = Array.from({ length: folderCount }, (_, folder) => `m${mount}f${folder}/log`);
    for (const path of paths) await shell.mkdir(path.slice(0, -4));
    for (let number = 0; number < count; number++) {
      const path = paths[Math.floor(number / runLength) % folderCount] as string;
      const block = "".padEnd(this.#blockBytes, `${mount}/${number},`);
      await shell.append(path, block);
      await vfs.syncAll();
      this.#synced.set(path, (this.#synced.get(path) ?? "") + block);
      this.syncCount++;
      this.onSynced();
    }
  }

  async check({ vfs }: Mounted): Promise<void> {
    for (const [path, text] of this.#synced) {
      const lost = (what: string): SafetyViolation => new SafetyViolation("synced writes stay", `${path} ${what}`);
      const { [path]: found = "" } = await new PathShell(vfs).tree(path).catch((reason: unknown) => Promise.reject(lost(String(reason))));
      if (!found.startsWith(text))
        throw lost(found.length < text.length ? `has ${found.length} of ${text.length} bytes` : "has wrong bytes");
      this.checkCount++;
    }
  }
}
