/**
 * Each writer creates a row of numbered files in one directory, and then removes it. So its mount
 * leases names ahead. Others look at these names, and in some scenes they change them first.
 */
import type { Probe, Scene, Stage } from "./scene.ts";
import { orCode } from "./writer.ts";
import type { Writer } from "./writer.ts";

const rowLength = 24;
const absences = ["NOT_FOUND", "STALE_HANDLE"];

export class SeriesScene implements Scene {
  readonly name: string = "numbered names";
  readonly mayConflict: boolean = false;
  readonly #stage: Stage;
  /** By rank: the calls that it has made in its own row. */
  readonly #positions: number[];
  readonly #meddleRate: number;
  #lastValue = 0;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#positions = Array.from({ length: stage.writerCount }, () => 0);
    this.#meddleRate = stage.random.pick([0.03, 0.1, 0.2]);
  }

  step(writer: Writer): Promise<unknown> {
    const { random } = writer;
    const meddles = random.chance(this.#meddleRate);
    const rank = meddles ? random.below(this.#stage.writerCount) : writer.rank;
    const position = (this.#positions[rank] ?? 0) + (meddles ? random.below(8) : 0);
    const object = nameOf(rank, position);
    if (!meddles) this.#positions[rank] = position + 1;
    else if (this.#stage.hasVictim || random.chance(0.5)) return this.#look(writer, object);
    return position >= rowLength && position < 2 * rowLength ? this.#remove(writer, object) : this.#create(writer, object);
  }

  async review(writer: Writer): Promise<void> {
    for (const { input } of this.probes()) await this.#look(writer, input.object);
  }

  probes(): Probe[] {
    return Array.from({ length: this.#stage.writerCount * rowLength }, (_, at): Probe => {
      const object = nameOf(Math.floor(at / rowLength), at);
      return { input: { object, kind: "get", at: 0 }, path: this.#pathOf(object), outputOf: async (file) => file?.mode ?? 0 };
    });
  }

  #create(writer: Writer, object: string): Promise<unknown> {
    const value = ++this.#lastValue;
    return writer.record({ object, kind: "create", at: 0, value }, async () => {
      const file = await orCode(["EXISTS"], writer.kernel.open(this.#pathOf(object), "wx", value));
      return typeof file === "string" ? file : file.close();
    });
  }

  #remove(writer: Writer, object: string): Promise<unknown> {
    return writer.record({ object, kind: "remove", at: 0 }, async () => {
      const result = await orCode(absences, writer.kernel.unlink(this.#pathOf(object)));
      return result === "STALE_HANDLE" ? null : result;
    });
  }

  #look(writer: Writer, object: string): Promise<unknown> {
    return writer.record({ object, kind: "get", at: 0 }, async () => {
      const found = await orCode(absences, writer.kernel.stat(this.#pathOf(object)));
      return typeof found !== "string" ? found.mode & 0o777 : found === "NOT_FOUND" ? 0 : null;
    });
  }

  #pathOf(object: string): string {
    return `${this.#stage.top}/a/${object}`;
  }
}

function nameOf(rank: number, position: number): string {
  return `row${rank}-${position % rowLength}`;
}
