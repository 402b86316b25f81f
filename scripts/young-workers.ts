/**
 * The processes of the unit tests. Each runs some files, and then a new one takes its place.
 *
 * Loading the modules again for each file would take minutes. But a process keeps all that it has
 * loaded, and with a large heap its collections and forks make a test three times slower.
 */
import { ForksPoolWorker } from "vitest/node";
import type { PoolRunnerInitializer, WorkerRequest } from "vitest/node";

const name = "young-forks";
const filesMax = 16;

class YoungWorker extends ForksPoolWorker {
  override readonly name: string = name;
  #fileCount = 0;

  override send(message: WorkerRequest): void {
    if (message.type === "run") this.#fileCount += message.context.files.length;
    super.send(message);
  }

  canReuse(): boolean {
    return this.#fileCount < filesMax;
  }
}

export const youngWorkers: PoolRunnerInitializer = { name, createPoolWorker: (options) => new YoungWorker(options) };
