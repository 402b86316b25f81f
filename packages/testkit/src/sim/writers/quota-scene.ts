/** All writers fill one quota: with records of one file, or with names of one directory. */
import type { KernelFile } from "../together/kernel-file.ts";
import { SafetyViolation } from "../violation.ts";
import type { Scene, Stage } from "./scene.ts";
import { orCode } from "./writer.ts";
import type { Writer } from "./writer.ts";

const record = Buffer.alloc(4_096, 1);
/** What a stage has from the start. */
const stageInodes = 5;

export class QuotaScene implements Scene {
  readonly name = "a full quota";
  readonly mayConflict = false;
  readonly limits: NonNullable<Scene["limits"]>;
  readonly #stage: Stage;
  readonly #countMax: number;
  readonly #files = new Map<Writer, KernelFile>();
  readonly #stepCounts: number[] = [];
  readonly #accepted: number[] = [];

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#countMax = 20 * stage.writerCount;
    this.limits = stage.random.pick([
      { bytes: this.#countMax * record.length, inodes: 0 },
      { bytes: 0, inodes: this.#countMax },
    ]);
  }

  async step(writer: Writer): Promise<void> {
    const count = (this.#stepCounts[writer.rank] = (this.#stepCounts[writer.rank] ?? -1) + 1);
    const number = count * this.#stage.writerCount + writer.rank;
    if ((await orCode(["QUOTA"], this.#add(writer, number))) === undefined) this.#accepted.push(number);
  }

  async leave(writer: Writer): Promise<void> {
    await this.#files.get(writer)?.close();
  }

  async review({ kernel }: Writer): Promise<void> {
    const [{ top }, count] = [this.#stage, this.#accepted.length];
    const [names, bytes] = [await kernel.list(`${top}/b`), await kernel.readFile(`${top}/a/file`)];
    const found = names.map(Number);
    for (let at = 0; at < bytes.length; at += record.length) if (bytes[at] !== 0) found.push(at / record.length);
    if (found.length !== count || !found.every((number) => this.#accepted.includes(number)))
      throw new SafetyViolation("a refusal changes nothing", `${top} has ${found.length} pieces after ${count} were accepted`);
    if (count > this.#countMax + 1) throw new SafetyViolation("a quota holds", `${top} has taken ${count} pieces for ${this.#countMax}`);
    if (count + stageInodes < this.#countMax * 0.9)
      throw new SafetyViolation("a quota can be filled", `${top} has taken ${count} pieces of ${this.#countMax}`);
  }

  async #add(writer: Writer, number: number): Promise<void> {
    const { top } = this.#stage;
    if (this.limits.bytes === 0) return writer.kernel.writeFile(`${top}/b/${number}`, Buffer.alloc(0));
    const file = this.#files.get(writer) ?? (await writer.kernel.open(`${top}/a/file`, "o"));
    this.#files.set(writer, file);
    return file.write(number * record.length, record);
  }
}
