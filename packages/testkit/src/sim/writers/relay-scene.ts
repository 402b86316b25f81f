/**
 * Files go from mount to mount. One writer at a time has a file: it checks it, and then writes,
 * renames, links or deletes it, also across shards. So each result is known.
 */
import { contentOf } from "../together/kinds-of-work.ts";
import { SafetyViolation } from "../violation.ts";
import type { Scene, Stage } from "./scene.ts";
import { orCode } from "./writer.ts";
import type { Writer } from "./writer.ts";

interface Parcel {
  readonly paths: string[];
  /** Its former names. */
  readonly gone: string[];
  bytes: Buffer;
}

export class RelayScene implements Scene {
  readonly name: string;
  readonly mayConflict = false;
  readonly #stage: Stage;
  /** Nobody has them at the moment. The oldest comes first. */
  readonly #free: Parcel[] = [];
  readonly #deleted: Parcel[] = [];
  readonly #homes: readonly string[];
  /** All writers first make so many files. Those who take them then sweep. */
  readonly #stockCount: number;
  /** Only so many writers make files. One alone has the directories to itself for a while. */
  readonly #makerCount: number;
  readonly #deleteRate: number;
  #madeCount = 0;
  #lastNumber = 0;

  constructor(stage: Stage) {
    const { random } = (this.#stage = stage);
    this.#homes = random.pick([["a"], ["a", "b", "c"], ["a", "b", "c"]]);
    this.#stockCount = random.pick([0, 25, 40]);
    this.#makerCount = random.pick([1, stage.writerCount]);
    this.#deleteRate = random.pick([0.3, 1]);
    this.name = this.#homes.length === 1 ? "hand-overs" : "hand-overs across directories";
  }

  async step(writer: Writer): Promise<void> {
    const { random, kernel, rank } = writer;
    const isStocking = this.#madeCount < this.#stockCount;
    const taken = isStocking ? undefined : this.#free.shift();
    if (taken === undefined && rank >= this.#makerCount) return kernel.caches.link.pass(10_000);
    const parcel = taken ?? { paths: [this.#newPath("a")], gone: [], bytes: this.#newBytes() };
    writer.note(`${taken === undefined ? "makes" : "takes"} ${parcel.paths.join()}`);
    if (taken === undefined) {
      this.#madeCount++;
      await kernel.writeFile(parcel.paths[0] as string, parcel.bytes);
    } else if (random.chance(0.8)) await this.#check(writer, parcel);
    if (taken !== undefined && random.chance(this.#deleteRate)) {
      for (const path of parcel.paths) await kernel.unlink(path);
      parcel.gone.push(...parcel.paths.splice(0));
    } else for (let count = random.below(3); count > 0; count--) await this.#change(writer, parcel);
    const deleted = this.#deleted.at(-1);
    if (deleted !== undefined && random.chance(0.2)) await this.#check(writer, deleted);
    writer.whenSure(() => (parcel.paths.length === 0 ? this.#deleted : this.#free).push(parcel));
  }

  async review(writer: Writer): Promise<void> {
    for (const parcel of [...this.#free, ...this.#deleted.slice(-5)]) await this.#check(writer, parcel);
    const [{ top, hasVictim }, listed] = [this.#stage, new Set<string>()];
    for (const home of this.#homes) for (const name of await writer.kernel.list(`${top}/${home}`)) listed.add(`${top}/${home}/${name}`);
    const missing = [`${top}/a/file`, ...this.#free.flatMap(({ paths }) => paths)].filter((path) => !listed.delete(path));
    // Nobody knows how far a killed mount has come with its files.
    const surplus = hasVictim ? this.#deleted.flatMap(({ gone }) => gone).filter((path) => listed.has(path)) : [...listed];
    if (missing.length + surplus.length > 0)
      throw new SafetyViolation("hand-overs", `listings lack [${missing.join()}], and have [${surplus.join()}]`);
  }

  async #change(writer: Writer, parcel: Parcel): Promise<void> {
    const { kernel, random } = writer;
    const [path, target, bytes] = [parcel.paths[0] as string, this.#newPath(random.pick(this.#homes)), this.#newBytes()];
    const kind = random.pick(["rename", "rename", "link", "append", "replace"] as const);
    writer.note(`${kind} ${path} ${target}`);
    if (kind === "append") {
      await kernel.withFile(path, "a", (file) => file.write(0, bytes));
      parcel.bytes = Buffer.concat([parcel.bytes, bytes]);
    } else if (kind === "replace") {
      await kernel.writeFile(parcel.paths.length === 1 ? target : path, (parcel.bytes = bytes));
      if (parcel.paths.length === 1) await kernel.rename(target, path);
    } else {
      await kernel[kind](path, target);
      parcel.paths.push(target);
      if (kind === "rename") parcel.gone.push(...parcel.paths.splice(0, 1));
    }
  }

  async #check({ kernel }: Writer, { paths, gone, bytes }: Parcel): Promise<void> {
    const broken = (what: string): Error => new SafetyViolation("hand-overs", `on mount ${kernel.mounted.node.process.id}, ${what}`);
    for (const path of paths) {
      const found = await orCode(["NOT_FOUND"], kernel.stat(path));
      if (typeof found === "string") throw broken(`${path} is missing`);
      if (found.nlink !== paths.length || Number(found.size) !== bytes.length)
        throw broken(`${path} has ${found.nlink} links and ${found.size} bytes, for ${paths.length} and ${bytes.length}`);
      if (!bytes.equals(await kernel.readFile(path))) throw broken(`${path} has other bytes`);
    }
    for (const path of gone.slice(-1))
      if ((await orCode(["NOT_FOUND"], kernel.stat(path))) !== "NOT_FOUND") throw broken(`${path} is still there`);
  }

  #newPath(home: string): string {
    return `${this.#stage.top}/${home}/${++this.#lastNumber}`;
  }

  #newBytes(): Buffer {
    const { random } = this.#stage;
    return contentOf(this.#lastNumber, random.chance(0.01) ? 1 << 20 : random.pick([10, 10, 3_901, 9_000]));
  }
}
