/** A new or removed name is durable only after its directory was synced. */
import { open } from "node:fs/promises";

export async function syncPath(path: string): Promise<void> {
  await using file = await open(path);
  await file.sync();
}
