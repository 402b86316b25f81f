/**
 * A program that changes a few names of one site at random. Each write stores a token that exists
 * once. A token may vanish only if a program has destroyed it while it saw it, or has decided a
 * conflict against it.
 */
import { CfsError } from "@cfs/core";
import type { ErrorCode, InodeNumber, Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import type { Replica } from "@cfs/sites";
import { pagesOf } from "@cfs/vfs";
import type { ChangeTerms, LiveTree } from "@cfs/vfs";
import { SimClock } from "../engine/sim-clock.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { superuser } from "../mount/mount-user.ts";
import type { SimSite } from "./sim-site.ts";
import { textOf } from "./site-pair.ts";

interface Spot {
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly path: string;
  readonly inode: Inode | null;
}

const tokenBytes = 8;
/** In the inode, and in extents. */
const offsets = [0, 0, 8, 16, 8_192, 70_000] as const;
const steps = [
  "write",
  "write",
  "write",
  "write",
  "mkdir",
  "mkdir",
  "rename",
  "rename",
  "rename",
  "link",
  "link",
  "remove",
  "cut",
  "set",
  "symlink",
] as const;
const refusals: readonly ErrorCode[] = [
  "AGAIN",
  "STALE_HANDLE",
  "NOT_FOUND",
  "EXISTS",
  "NOT_EMPTY",
  "INVALID",
  "IS_DIRECTORY",
  "NOT_DIRECTORY",
  "NOT_PERMITTED",
  "NOT_SUPPORTED",
  "QUOTA",
  "NO_SPACE",
  "CROSS_DEVICE",
];

export function tokensIn(text: string): string[] {
  return text.match(/<[ab]\d{5}>/g) ?? [];
}

function versionOf(inode: Inode | null): string {
  return inode === null ? "" : [inode.ino, inode.ctimeSec, inode.ctimeNsec, inode.mtimeSec, inode.mtimeNsec, inode.sizeBytes].join();
}

export interface Decision {
  readonly id: string;
  readonly isForWinner: boolean;
  /** Of the version that it gives up. */
  readonly tokens: readonly string[];
  /** Else it has failed, perhaps halfway. */
  isDone: boolean;
}

export class SiteUser {
  readonly decisions: Decision[] = [];
  readonly written: Set<string> = new Set();
  readonly destroyed: Set<string> = new Set();
  stepCount = 0;
  isStopped = false;
  isResting = false;
  readonly #sim: Simulation;
  readonly #site: SimSite;
  readonly #random: SimRandom;
  readonly #nameCount: number;
  readonly #outsideRate: number;
  readonly #decisionRate: number;

  constructor(sim: Simulation, site: SimSite, nameCount: number, decisionRate: number) {
    this.#sim = sim;
    this.#site = site;
    this.#random = sim.random.fork(`program ${site.name}`);
    this.#nameCount = nameCount;
    this.#outsideRate = this.#random.pick([0, 0.15]);
    this.#decisionRate = decisionRate;
  }

  get #tree(): LiveTree {
    return this.#site.mounted.vfs.liveTree;
  }

  async work(thinkMeanUs: number): Promise<void> {
    for (; !this.isStopped; this.stepCount++) {
      if (this.isResting || this.#random.chance(0.6))
        await new Promise<void>((resolve) => this.#site.user.process.after(this.#random.exponential(thinkMeanUs), resolve));
      if (this.isResting) continue;
      await (this.#random.chance(this.#decisionRate) ? this.#decide() : this.#step()).catch((reason: unknown) => {
        if (!(reason instanceof CfsError && refusals.includes(reason.code))) throw reason;
      });
    }
    await this.#site.mounted.vfs.syncAll();
  }

  /** Null if the call fails, or its replica is killed. */
  #ask<Result>(call: (replica: Replica) => Promise<Result>): Promise<Result | null> {
    const { replica, user, host } = this.#site;
    return new Promise((resolve, reject) => {
      if (replica === null) return resolve(null);
      let isOver = false;
      const watch = (): void => {
        if (this.#site.replica !== replica) resolve(null);
        else if (!isOver) user.process.after(100_000, watch);
      };
      watch();
      host.mounted?.session.checkLeases();
      call(replica)
        .finally(() => (isOver = true))
        .then(resolve, (reason: unknown) => (reason instanceof CfsError ? resolve(null) : reject(reason as Error)));
    });
  }

  /** Both sites prefer the oldest conflicts, so that their decisions meet. */
  async #decide(): Promise<void> {
    const conflict = (await this.#ask((replica) => replica.conflicts(this.#random.between(1, 3))))?.at(-1);
    if (conflict === undefined) return;
    const { id, kind, path, winner, keptPath } = conflict;
    const keep = this.#random.pick(["mine", "theirs"] as const);
    const isForWinner = keep === winner;
    const givenUp = isForWinner ? keptPath?.slice(1) : kind === "moved" || kind === "attributes" ? undefined : `p${path}`;
    const inode = givenUp === undefined ? null : await this.#tree.inode((await this.#site.shell.stat(givenUp)).ino);
    const decision = { id, isForWinner, tokens: inode === null ? [] : tokensIn(await textOf(this.#tree, inode)), isDone: false };
    this.decisions.push(decision);
    await this.#ask((replica) =>
      replica.resolve(id, keep).then(
        () => (decision.isDone = true),
        (reason: unknown) => {
          if (!(reason instanceof CfsError) || (reason.code !== "BUSY" && reason.code !== "NOT_FOUND")) throw reason;
          return this.decisions.pop();
        },
      ),
    );
    this.#sim.note(this.#site.user.process.id, "decides", kind, path, JSON.stringify(decision));
  }

  async #spot(): Promise<Spot> {
    let path = this.#random.chance(this.#outsideRate) ? "out" : "p";
    for (let parent = (await this.#site.shell.stat(path)).ino; ;) {
      const name = `n${this.#random.below(this.#nameCount)}` as Name;
      const inode = await this.#tree.child(parent, name);
      path += `/${name}`;
      if (inode?.kind !== "directory" || this.#random.chance(0.3)) return { parent, name, path, inode };
      parent = inode.ino;
    }
  }

  /** The change happens only while the name has the version whose range it destroys. */
  async #change(
    what: string,
    { parent, name, path, inode }: Spot,
    range: readonly number[],
    change: (tree: LiveTree) => Promise<unknown>,
  ): Promise<void> {
    const { process } = this.#site.user;
    const text = inode === null || range.length === 0 ? "" : await textOf(this.#tree, inode);
    const holds: ChangeTerms["holds"] = (state) => {
      const dirent = state.inode(parent) && state.dirent(parent, name);
      return versionOf(dirent && state.inode(dirent.ino)) === versionOf(inode);
    };
    const tree = this.#tree;
    await tree.under({ time: new SimClock(process, this.#sim.queue).wallTime(), holds }, () => change(tree));
    for (const token of tokensIn(text.slice(...range))) this.destroyed.add(token);
    this.#sim.note(process.id, what, path, inode?.ino ?? 0);
  }

  async #step(): Promise<void> {
    const random = this.#random;
    const [step, at, offset] = [random.pick(steps), await this.#spot(), random.pick(offsets)];
    const token = `<${this.#site.name}${String(this.stepCount).padStart(5, "0")}>`;
    if (at.inode === null) {
      const kind = step === "mkdir" || step === "rename" ? "directory" : step === "symlink" ? step : "file";
      const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: kind === "symlink" ? Buffer.from(token) : null } as const;
      await this.#change(`makes a ${kind}`, at, [], (tree) => tree.make(at, node, superuser));
      if (kind === "symlink") this.written.add(token);
      return this.#write({ ...at, inode: await this.#tree.child(at.parent, at.name) }, offset, token);
    }
    const { ino } = at.inode;
    if (step === "remove") return this.#remove(at, at.inode);
    if (step === "rename" || step === "link") {
      const to = await this.#spot();
      return this.#change(`${step}s ${at.path} ${ino} to`, to, [0], (tree) =>
        step === "link" ? tree.link(ino, to, superuser) : tree.replace(ino, at, to, superuser),
      );
    }
    if (step === "cut" && random.chance(0.5))
      return this.#change("punches", at, [offset, offset + 4_096], (tree) => tree.punch(ino, offset, 4_096, superuser));
    if (step === "cut") return this.#change("cuts", at, [offset], (tree) => tree.setAttributes(ino, { sizeBytes: offset }, superuser));
    if (step !== "set") return this.#write(at, offset, token);
    const change = random.pick([
      null,
      { mode: 0o700 + random.below(2) },
      { uid: random.below(3) },
      { mtime: { sec: random.below(2), nsec: 0 } },
    ]);
    await this.#change(`sets ${JSON.stringify(change)} of`, at, [], (tree) =>
      change === null ? tree.setXattr(ino, "user.tag", Buffer.from(token), superuser) : tree.setAttributes(ino, change, superuser),
    );
  }

  async #write(at: Spot, offset: number, token: string): Promise<void> {
    if (at.inode?.kind !== "file") return;
    const { ino } = at.inode;
    await this.#change(`writes ${token} at ${offset} of`, at, [offset, offset + tokenBytes], (tree) =>
      tree.write(ino, offset, Buffer.from(token), superuser),
    );
    this.written.add(token);
  }

  async #remove(at: Spot, inode: Inode): Promise<void> {
    for await (const entries of pagesOf(this.#tree, inode, false))
      for (const entry of entries) await this.#remove({ ...entry, parent: inode.ino, path: `${at.path}/${entry.name}` }, entry.inode);
    await this.#change("removes", { ...at, inode: await this.#tree.inode(inode.ino) }, [0], (tree) => tree.unlink(inode, at, superuser));
  }
}
