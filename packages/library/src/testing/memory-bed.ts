/** The calls of the library on a server in memory. */
import { silentLogger, systemClock } from "@cfs/core";
import { MemoryServer } from "@cfs/testkit";
import { CachedVfs } from "@cfs/vfs";
import { Calls } from "../calls.ts";
import { vfsCalls } from "../file-system.ts";
import type { VfsCalls } from "../file-system.ts";

export class MemoryBed {
  readonly vfs: CachedVfs;
  readonly calls: Calls;
  readonly server: MemoryServer;
  readonly fs: VfsCalls;

  constructor(server: MemoryServer = new MemoryServer(), umask = 0o022, isWriteBehind = false) {
    this.server = server;
    this.vfs = new CachedVfs({ remote: server.connect(), clock: systemClock(), logger: silentLogger });
    const [caller, live] = [{ uid: 0, gid: 0, pid: 1, groups: [] }, isWriteBehind ? null : this.vfs];
    this.calls = new Calls({ vfs: this.vfs, caller, umask, checkLeases: () => undefined, live });
    this.fs = vfsCalls(this.calls);
  }

  as(uid: number, gid: number = uid, groups: readonly number[] = []): VfsCalls {
    return vfsCalls(this.calls.as({ uid, gid, pid: 1, groups }));
  }

  /** Each test also shows that its calls have given back all lookups and handles. */
  async [Symbol.asyncDispose](): Promise<void> {
    const { lookedUpInodes, openFiles } = this.vfs.holdings;
    await this.vfs.close();
    if (lookedUpInodes + openFiles > 0) throw new Error(`${lookedUpInodes} lookups and ${openFiles} handles are left`);
  }
}
