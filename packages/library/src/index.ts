/** cfs for programs, without a mount. All that this file exports is public. */
import type { ConnectOptions, FileSystem } from "./api.ts";
import { openConnection } from "./connection.ts";
import { fileSystemOf } from "./file-system.ts";

export type * from "./api.ts";

/** The connection keeps the process alive until it is closed. */
export async function connect(options: ConnectOptions = {}): Promise<FileSystem> {
  return fileSystemOf(await openConnection(options));
}
