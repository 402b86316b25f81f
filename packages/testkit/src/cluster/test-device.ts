/**
 * A loop device on a sparse file, as the raw device of a drive. Needs root. The janitor detaches
 * it.
 */
import { truncate, writeFile } from "node:fs/promises";
import { run } from "./program.ts";

/** Sparse, so the size costs nothing. */
const sizeBytesDefault = 16 * 2 ** 30;

async function losetup(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run("losetup", args, { timeoutMs: 60_000 });
  if (code !== 0) throw new Error(`losetup ${args.join(" ")} failed (${code}): ${stderr.trim()}`);
  return stdout.trim();
}

export function hasTestDevices(): boolean {
  return process.env["CFS_TEST_DEVICES"] === "1";
}

export class TestDevice {
  readonly image: string;
  path = "";

  private constructor(image: string) {
    this.image = image;
  }

  /** `image` lies in the directory of a testbed. */
  static async make(image: string, sizeBytes: number = sizeBytesDefault): Promise<TestDevice> {
    const device = new TestDevice(image);
    await writeFile(image, "");
    await truncate(image, sizeBytes);
    await device.attach();
    return device;
  }

  /** It gets the first free name. */
  async attach(): Promise<void> {
    this.path = await losetup("--find", "--show", this.image);
  }

  async detach(): Promise<void> {
    await losetup("--detach", this.path);
  }

  /** Each request fails from now on, as on a disk that was pulled. Its data is gone. */
  async destroy(): Promise<void> {
    await truncate(this.image, 0);
    await losetup("--set-capacity", this.path);
  }
}
