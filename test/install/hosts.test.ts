/** Needs root, FUSE and systemd. Hosts with several servers (docs/operating/hosts.md). */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { type Machine, newSite, whyNoMachines } from "./machines.ts";

const nodeCount = process.env["CFS_LONG"] === "1" ? 4 : 2;
const disks = Array.from({ length: nodeCount }, (_, at) => `/srv/cfs/d${at + 1}`);
const data = disks.map((disk) => `--data ${disk}`).join(" ");
const patiently = { timeout: 120_000, interval: 1_000 };

const untilStatus = (machine: Machine, pattern: RegExp): Promise<void> =>
  expect.poll(async () => (await machine.sh("cfs admin status")).all, patiently).toMatch(pattern);

test.skipIf(whyNoMachines() !== null)("one host grows to three, and then the first one may fail", { timeout: 600_000 }, async () => {
  const newMachine = await newSite();
  const [n1, n2, n3] = [await newMachine("n1", disks), await newMachine("n2", disks), await newMachine("n3", disks)];
  let printed = await n1.must(`cfs setup init --shards 4 --nodes ${nodeCount} ${data}`);
  const write = "head -c 6M /dev/urandom >/mnt/cfs/old && sync /mnt/cfs/old && sha256sum /mnt/cfs/old";
  const sum = await n1.must(`cfs setup mount /mnt/cfs >&2 && ${write}`);
  await untilStatus(n1, /and no host/);
  for (const host of [n2, n3]) printed = await host.must(`${/echo .* setup join .*/.exec(printed)?.[0]} --nodes ${nodeCount}`);
  expect(await n1.must("cfs setup init")).toContain(`the cluster has ${3 * nodeCount} servers on 3 hosts`);
  await untilStatus(n3, /or 1 host/);

  expect((await n3.sh("cfs admin node drain n2")).all).toContain("2 failure domains would remain");
  expect(await n3.must("cfs admin maintenance start n2")).toMatch(/host n2 is in maintenance .* you can stop it/);
  expect((await n3.sh("cfs admin maintenance start n1")).all).toMatch(/servers 1, 2.* cannot go into maintenance/);
  const doctor = await n2.sh("systemctl stop cfs-server.target 'cfs-server@*' && cfs doctor");
  expect(doctor.all).toContain("cfs-server@2.service is enabled, but the server does not run");
  await n2.switchOff();
  await n2.boot();
  await untilStatus(n3, /3 of 3 up/);
  expect(await n3.must("cfs admin maintenance stop n2 && cfs admin node list")).not.toMatch(/, (?:maintenance|drains)/);
  await untilStatus(n3, /or 1 host/);

  await n1.must("echo last >/mnt/cfs/new && sync /mnt/cfs/new");
  await n1.switchOff();
  await untilStatus(n3, /and no host[^]*2 of 3 up; n1 is down/);
  const read = "sha256sum /mnt/cfs/old && echo more >>/mnt/cfs/new && sync /mnt/cfs/new && cat /mnt/cfs/new";
  expect(await n3.must(`cfs setup mount /mnt/cfs >&2 && ${read}`)).toBe(`${sum}last\nmore\n`);

  const manual = readFileSync(new URL("../../docs/operating/hosts.md", import.meta.url), "utf8");
  await n1.boot();
  await n2.must(`set -e; ${/## Undo[^`]*```sh([^`]*)/.exec(manual)?.[1]} cfs doctor`);
  expect(await n2.must(`cfs setup join ${data}`)).toContain(`${3 * nodeCount} servers on 3 hosts`);
});
