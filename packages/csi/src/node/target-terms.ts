/**
 * What each target was published with, as far as the kernel's table does not show it. The CSI
 * specification makes the reply to a second NodePublishVolume depend on that.
 *
 * Each target has a file in the state directory. It counts only while the target is mounted, so a
 * crash can leave one. Mounts of the kubelet and of earlier releases have none.
 */
import { hash } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";

export interface Terms {
  readonly mode: string;
  readonly gid: number | null;
}

/** All other access modes allow one target on a node. */
export function allowsManyTargets({ mode }: Terms): boolean {
  return mode === "SINGLE_NODE_MULTI_WRITER" || mode.startsWith("MULTI_NODE_");
}

export class TargetTerms {
  readonly #folder: string;

  constructor(stateFolder: string) {
    this.#folder = `${stateFolder}/terms`;
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
  }

  #fileOf(target: string): string {
    return `${this.#folder}/${hash("sha256", target)}`;
  }

  of(target: string): Terms | null {
    try {
      const [, mode, gid] = /^(\w+) (\d*)\n$/.exec(readFileSync(this.#fileOf(target), "latin1")) ?? [];
      return mode === undefined ? null : { mode, gid: gid === "" ? null : Number(gid) };
    } catch (reason) {
      if ((reason as NodeJS.ErrnoException).code === "ENOENT") return null;
      throw reason;
    }
  }

  note(target: string, { mode, gid }: Terms): void {
    writeFileSync(this.#fileOf(target), `${mode} ${gid ?? ""}\n`);
  }

  forget(target: string): void {
    rmSync(this.#fileOf(target), { force: true });
  }
}
