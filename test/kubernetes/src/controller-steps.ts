/**
 * For `node --import`: kills or holds the controller behind one of its steps. The file that
 * CFS_TEST_STEP_FILE names says `kill STEP` or `hold STEP`. A hold lasts while the file says so.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { CachedVfs } from "@cfs/vfs";
import { ClusterLink } from "../../../packages/csi/src/controller/cluster-link.ts";
import { VolumeRecords } from "../../../packages/csi/src/controller/volume-records.ts";

type Method = (this: unknown, ...args: unknown[]) => unknown;

const file = process.env["CFS_TEST_STEP_FILE"] ?? "";
const order = (): string => readFileSync(file, "utf8");

async function reached(step: string): Promise<void> {
  if (order() === `kill ${step}`) process.kill(process.pid, "SIGKILL");
  if (order() !== `hold ${step}`) return;
  writeFileSync(file, `held ${step}`);
  while (order() === `held ${step}`) await setTimeout(20);
}

function around(prototype: object, name: string, wrap: (self: unknown, args: unknown[], call: () => unknown) => Promise<unknown>): void {
  const methods = prototype as Record<string, Method>;
  const plain = methods[name] as Method;
  methods[name] = function (...args) {
    return wrap(this, args, () => plain.apply(this, args));
  };
}

async function behind(step: string, call: () => unknown, vfs?: CachedVfs): Promise<unknown> {
  const result = await call();
  await vfs?.whenDurable();
  await reached(step);
  return result;
}

around(ClusterLink.prototype, "ensure", (self, _, call) => behind("directory", call, (self as ClusterLink).connected.vfs));
around(ClusterLink.prototype, "admin", (_, [method], call) => behind((method as { path: string }).path.replace(/.*\//, ""), call));
around(VolumeRecords.prototype, "save", (_, __, call) => behind("record", call));
around(CachedVfs.prototype, "rename", async (self, _, call) => {
  await reached("copy");
  return behind("rename", call, self as CachedVfs);
});
for (const step of ["open", "allocate"]) around(CachedVfs.prototype, step, (self, _, call) => behind(step, call, self as CachedVfs));
