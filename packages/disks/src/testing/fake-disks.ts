/**
 * Disks for tests: a folder with the parts of /proc, /sys, /dev and /run that cfs reads, and a
 * stand-in for smartctl. A server or a pool sees them if `CFS_DISKS_ROOT` is `root`.
 */
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Disk } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { collectHealth } from "../collector.ts";

export interface FakeDisk {
  readonly serial: string;
  readonly model?: string;
  /** In the enclosure 0x5000. */
  readonly slot?: string;
  /** Default: the next free one. */
  readonly name?: string;
}

export class FakeDisks {
  readonly root: string = realpathSync(mkdtempSync(join(tmpdir(), "cfs-disks-")));
  readonly #names = new Map<string, string>();
  #deviceCount = 0;

  constructor() {
    this.write("proc/self/mountinfo", "");
    this.write("asked", "");
    // Each device is a script that prints its answer.
    this.write("usr/sbin/smartctl", `#!/bin/sh\necho "$*" >>'${this.root}/asked'\nfor device; do :; done\n. "$device"\n`);
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text, { mode: 0o755 });
  }

  read(path: string): string {
    return readFileSync(join(this.root, path), "utf8");
  }

  link(path: string, target: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    symlinkSync(join(this.root, target), join(this.root, path));
  }

  /** Puts a directory on a new healthy disk, before it becomes a drive. Returns its name. */
  add(directory: string | null, { serial, model = "ACME D1", slot, name = this.#nextName() }: FakeDisk): string {
    this.#names.set(serial, name);
    this.write(`sys/block/${name}/size`, `${2 ** 33}\n`);
    this.write(`sys/block/${name}/device/model`, `${model}\n`);
    this.write(`sys/block/${name}/device/vpd_pg80`, `\0P\0P  ${serial}`);
    this.answer(serial, {});
    if (directory !== null) this.mount(directory, name);
    if (slot === undefined) return name;
    this.write("sys/class/enclosure/0:0:9:0/id", "0x5000\n");
    this.write(`sys/class/enclosure/0:0:9:0/${slot}/locate`, "0");
    this.link(`sys/block/${name}/device/enclosure_device:${slot}`, `sys/class/enclosure/0:0:9:0/${slot}`);
    return name;
  }

  #nextName(): string {
    return `sd${String(this.#names.size).replaceAll(/\d/g, (digit) => "abcdefghij".charAt(Number(digit)))}`;
  }

  mount(directory: string, name: string): void {
    const number = `8:${this.#deviceCount++}`;
    this.link(`sys/dev/block/${number}`, `sys/block/${name}`);
    appendFileSync(join(this.root, "proc/self/mountinfo"), `1 1 ${number} / ${directory} rw - ext4 /dev/${name} rw\n`);
  }

  /** What smartctl prints from now on, beyond the fields of a healthy disk. */
  answer(serial: string, fields: object): void {
    const output = { smartctl: {}, smart_status: { passed: true }, temperature: { current: 35 }, ...fields };
    this.write(`dev/${this.#names.get(serial)}`, `printf %s '${JSON.stringify(output).replaceAll("'", String.raw`'\''`)}'\n`);
  }

  collect(): Promise<Disk[]> {
    return collectHealth({ root: this.root, clock: systemClock() });
  }

  async announceFailure(serial: string): Promise<void> {
    this.answer(serial, { smart_status: { passed: false } });
    await this.collect();
  }

  /** The kernel loses the disk. The directory of its drive stays as it is. */
  pull(serial: string): void {
    rmSync(join(this.root, `sys/block/${this.#names.get(serial)}`), { recursive: true });
  }

  [Symbol.dispose](): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}
