/** Needs root, FUSE and systemd. The steps of docs/operating/install.md, with a real systemd. */
import { expect, test } from "vitest";
import { type Machine, newSite, whyNoMachines } from "./machines.ts";

const isSkipped = whyNoMachines() !== null;
const init = "cfs setup init --shards 2 --data /srv/cfs/d1";

/** The command for the next machine, as it was printed, without its drives or its directory. */
function lineFor(kind: "join" | "mount", printed: string): string {
  const [line] = new RegExp(`echo \\S+ \\| cfs setup ${kind} --token -`).exec(printed) ?? [];
  if (line === undefined) throw new Error(`no command to ${kind} in: ${printed}`);
  return line;
}

async function doctor(machine: Machine, flags = ""): Promise<{ readonly code: number | null; readonly lines: string[] }> {
  const { code, out } = await machine.sh(`cfs doctor --json ${flags}`);
  const { findings } = JSON.parse(out) as { findings: Record<"check" | "level" | "found", string>[] };
  return { code, lines: findings.map(({ check, level, found }) => `${level} ${check}: ${found}`) };
}

test.skipIf(isSkipped)("one command on each of three hosts and a client makes a cluster", { timeout: 400_000 }, async () => {
  const newMachine = await newSite();
  const n1 = await newMachine("n1", ["/srv/cfs/d1"]);
  const n2 = await newMachine("n2", ["/data/disk 100%"]);
  const n3 = await newMachine("n3", ["/home/disk"]);
  const client = await newMachine("client");

  const first = await n1.must(init);
  const cut = await n2.sh(`${lineFor("join", first).replace(/.{9} \|/, " |")} --data '/data/disk 100%'`);
  expect(cut.all).toMatch(/no token of cfs[^]*cfs setup token/);
  const second = await n2.must(`${lineFor("join", first)} --data '/data/disk 100%'`);
  // A server that has joined lets others in, so it has the secret of the authority.
  const third = await n3.must(`${lineFor("join", second)} --data /home/disk --label rack=c`);
  expect(third).toContain("the cluster has 3 servers");
  await client.must(`${lineFor("mount", third)} /mnt/my-data --http 127.0.0.1:9402`);
  const scrape = String.raw`bash -c 'exec 3<>/dev/tcp/127.0.0.1/9402; printf "GET /metrics HTTP/1.0\r\n\r\n" >&3; cat <&3'`;
  expect(await client.must(scrape)).toContain('cfs_frontend_info{kind="mount",name="/mnt/my-data"');
  expect(await client.must("echo kept >/mnt/my-data/file && sync /mnt/my-data/file && stat -c %U /mnt/my-data")).toBe("root\n");
  expect(await client.must("systemctl is-enabled 'cfs-mount@mnt-my\\x2ddata'")).toBe("enabled\n");
  expect(await n3.must("systemctl is-enabled cfs-server; stat -c '%U %a' /home/disk /var/lib/cfs/.cfs/*/authority.secret")).toBe(
    "enabled\ncfs 700\ncfs 600\n",
  );

  expect(await n2.must("cfs admin audit")).toContain("get authority secret");
  expect(await n2.must("cfs admin dashboard")).toContain("http://127.0.0.1:9401/dashboard/#");
  expect(await n2.must("find /var/lib/cfs -user root")).toBe("");
  const { code, lines } = await doctor(client);
  expect(lines).toEqual(expect.arrayContaining([n1, n2, n3].map(({ address }) => `ok server: ${address}:9400 answers`)));
  expect(lines.join("\n")).toMatch(/ok clock.offset[^]*ok version: .*as the servers/);
  expect(code, lines.join("\n")).toBe(0);

  const other = await n1.sh(`${init} --label rack=a`);
  expect([other.code, other.all]).toEqual([1, expect.stringContaining("has no labels, and this command asks for rack=a")]);

  await n2.must(`${lineFor("join", first)} --data '/data/disk 100%'`);
  await client.must(`${lineFor("mount", third)} /mnt/my-data`);
  expect(await n1.must(init)).toContain("the cluster has 3 servers");
  expect(await n1.must("cfs setup mount /mnt/here >&2 && cat /mnt/here/file")).toBe("kept\n");
  await expect.poll(async () => (await n2.sh("cfs admin status")).out, { timeout: 120_000, interval: 2_000 }).toMatch(/or 1 server/);
  await n1.switchOff();
  const broken = await doctor(client);
  expect([broken.code, broken.lines.join("\n")]).toEqual([
    3,
    expect.stringContaining(`problem server: ${n1.address}:9400 does not answer`),
  ]);
  await expect.poll(async () => (await n3.sh("cfs setup token")).code, { timeout: 60_000 }).toBe(0);
  await n1.boot();
  await client.switchOff();
  await client.boot();
  for (const [machine, path] of [
    [client, "/mnt/my-data"],
    [n1, "/mnt/here"],
  ] as const)
    await expect.poll(async () => (await machine.sh(`cat ${path}/file`)).out, { timeout: 60_000, interval: 500 }).toBe("kept\n");
  expect((await client.sh("systemctl stop 'cfs-mount@mnt-my\\x2ddata' && touch /mnt/my-data/local")).all).toContain("not permitted");
});

test.skipIf(isSkipped)("a host of a mistaken init joins, and a set-up can be undone", { timeout: 400_000 }, async () => {
  const newMachine = await newSite();
  const [n1, n2] = [await newMachine("n1", ["/srv/cfs/d1"]), await newMachine("n2", ["/srv/cfs/d1"])];
  const [first] = await Promise.all([n1.must(init), n2.must(init)]);
  const old = (await n2.must("ls -d /var/lib/cfs/.cfs/*")).trim();
  const problems = async (): Promise<string[]> => (await doctor(n2)).lines.filter((line) => line.startsWith("problem"));
  await n2.must("systemctl disable --now cfs-server");
  expect(await problems()).toContainEqual(expect.stringContaining("cfs-server.service is not enabled"));
  await n2.must("find /srv/cfs/d1 -mindepth 1 -delete");
  expect(await n2.must(lineFor("join", first))).toContain("the cluster has 2 servers");
  expect((await n2.sh("cfs admin status")).out).toContain("cfs setup join");
  await n2.must(`cfs setup mount /mnt/cfs && touch /mnt/cfs/file && test -e ${old}/credentials.json`);
  expect(await problems()).toEqual([]);

  await n2.must("systemctl stop cfs-mount@mnt-cfs");
  expect(await problems()).toEqual([expect.stringContaining("is enabled, but cfs is not mounted at /mnt/cfs")]);
  await n2.must('systemctl disable --now "cfs-mount@$(systemd-escape --path /mnt/cfs)" && chattr -i /mnt/cfs && rmdir /mnt/cfs');
  expect(await problems()).toEqual([expect.stringContaining("names servers, but nothing is mounted")]);
  await n2.must("rm /etc/cfs/mount.env && systemctl disable --now cfs-server");
  await n2.must("rm /etc/cfs/server.yaml /etc/systemd/system/cfs-server.service.d/drives.conf && systemctl daemon-reload");
  expect(await problems()).toEqual([]);
});

test.skipIf(isSkipped)("mistakes change nothing, and a repeated command goes on", { timeout: 400_000 }, async () => {
  const newMachine = await newSite();
  const [n1, n2] = [await newMachine("n1", ["/srv/cfs/d1"]), await newMachine("n2", ["/disk"], "none")];
  expect((await n1.sh("cfs setup init --data /etc")).all).toContain("/etc is not empty");
  expect((await n1.sh(`${init} --listen 10.213.78.200:9400`)).all).toContain("is no address of this machine");
  expect((await doctor(n1, "--data /srv/cfs/d1")).code).toBe(0);
  expect((await n1.sh("getent passwd cfs; ls /etc/cfs; stat -c %U /etc")).out).toBe("root\n");

  // The unit and the user of the manual of 0.1.0, and a Ctrl-C while the cluster is created.
  const oldLines =
    "s,^StartLimit.*,&\\nAssertPathExistsGlob=/srv/cfs/*/identity.json,; s,^ProtectSystem.*,ProtectSystem=strict\\nReadWritePaths=/srv/cfs,";
  await n1.must(
    `useradd --system --home-dir /var/lib/cfs cfs && sed '${oldLines}' /opt/cfs/deploy/cfs-server.service >/etc/systemd/system/cfs-server.service`,
  );
  const interrupted = await n1.sh(`${init} & until [ -e /srv/cfs/d1/identity.json ]; do sleep 0.02; done; kill $!; wait $!`);
  expect(interrupted.code, interrupted.all).toBe(130);
  const printed = await n1.must("cfs setup init");

  const hidden = await n1.sh("setpriv --reuid=65534 --regid=65534 --clear-groups env HOME=/nowhere cfs doctor");
  expect([hidden.code, hidden.all]).toEqual([0, expect.stringContaining("this user has no certificate")]);

  const plain = (await n1.must("cfs admin token create --node")).trim();
  expect((await n2.sh(`cfs setup join --token ${plain} --data /disk`)).all).toContain("does not bring the secret");
  const cut = await n2.sh(`ip link set eth0 down; ${lineFor("join", printed)} --data /disk --advertise ${n2.address}; ip link set eth0 up`);
  expect(cut.all).toContain("UNREACHABLE");
  const { command } = JSON.parse(await n2.must(`${lineFor("join", printed)} --json`)) as { command: string };
  await n2.must(`${command} >/tmp/log 2>&1 </dev/null &`);
  await expect.poll(async () => (await n2.sh("cfs setup token")).code, { timeout: 60_000, interval: 1_000 }).toBe(0);
  const mount = JSON.parse(await n2.must("cfs setup mount /mnt/cfs --json")) as { command: string };
  await n2.must(`${mount.command} && touch /mnt/cfs/file && cfs umount /mnt/cfs`);

  const unmounted = await n1.sh("systemctl stop cfs-server && umount /srv/cfs/d1 && cfs setup init");
  expect([unmounted.code, unmounted.all]).toEqual([1, expect.stringContaining("a server of a cluster has used these directories")]);
  expect((await doctor(n1)).lines).toContainEqual(expect.stringMatching(/^problem drive: the drives hold no file system/));
});

test.skipIf(isSkipped)("the unit starts with a disk that is missing, or answers with errors", { timeout: 400_000 }, async () => {
  const n1 = await (await newSite())("n1", ["/srv/d1", "/srv/d2", "/home/d3"]);
  await n1.must("mkdir /srv/d2/cfs && cfs setup init --shards 1 --data /srv/d1 --data /srv/d2/cfs --data /home/d3");
  // A FUSE mount without its program fails each call, as a file system that has shut down does.
  const dead = (disk: string): string =>
    `mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other dead ${disk} 3<>/dev/fuse`;
  const shortWait = String.raw`printf '[Service]\nEnvironment=CFS_DRIVE_WAIT=1s\nRestart=no\n'`;
  await n1.must(`${shortWait} >/etc/systemd/system/cfs-server.service.d/wait.conf && systemctl daemon-reload`);
  for (const fault of [dead("/srv/d2"), "umount /srv/d2 && umount /srv/d2"]) {
    await n1.must(`systemctl stop cfs-server && ${fault} && ! stat /srv/d2/cfs && systemctl start cfs-server`);
    const last = "journalctl --unit cfs-server --output cat | grep 'cfs serves on' | tail -1";
    await expect.poll(() => n1.must(last), { timeout: 60_000 }).toContain("1 missing (/srv/d2/cfs)");
  }
});
