/** Writes a small file of a drive that only the user of the server may read. */
import { constants, open, rename } from "node:fs/promises";

/** Appears whole or not at all, for this user alone. Each writer needs its own `temporary`. */
export async function writePrivate(path: string, text: string, temporary: string = `${path}.tmp`): Promise<void> {
  const { O_CREAT, O_NOFOLLOW, O_TRUNC, O_WRONLY } = constants;
  const file = await open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, 0o600);
  try {
    await file.chmod(0o600);
    await file.writeFile(text);
    await file.datasync();
  } finally {
    await file.close();
  }
  await rename(temporary, path);
}
