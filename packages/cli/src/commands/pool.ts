/**
 * `cfs pool`: the words and flags of its commands. Their work is loaded only when one of them runs.
 */
import type { Command } from "commander";
import { httpOption } from "../input/http-option.ts";
import { flag, parsePath } from "../input/parse.ts";
import { scrubOption } from "../input/scrub-option.ts";
import type { Ui } from "../output/output.ts";
import type { PoolActions, PoolFlags } from "../pool/pool-actions.ts";
import type { Ended } from "../program.ts";
import { type CommandText, newCommand } from "./command.ts";
import { type AskNotices, notifyCommand } from "./notify.ts";

type Action = (actions: PoolActions, first: string, second: string) => Promise<void>;
type Define = (name: string, description: string, examples: CommandText["examples"], action: Action) => Command;

function defineUse(define: Define): void {
  define(
    "create",
    "make a pool of mounted disks; their files stay as they are",
    [
      ["cfs pool create --data /mnt/a /mnt/b /mnt/c --parity /mnt/p", "any one disk may fail"],
      ["cfs pool create -c my.conf --data /mnt/d* --parity /mnt/p1 /mnt/p2", "any two"],
    ],
    (actions) => actions.create(),
  )
    .requiredOption("--data <directory...>", "1 to 250 disks for files")
    .requiredOption("--parity <directory...>", "1 to 6 disks for parity; use the largest ones")
    .addOption(scrubOption());
  define(
    "mount",
    "mount a pool",
    [
      ["cfs pool mount /srv/pool", "returns when the pool is mounted"],
      ["cfs pool mount -c liveraid.conf -f", "at the mount point of the configuration, until Ctrl-C"],
    ],
    (actions, mountpoint) => actions.mount(mountpoint),
  )
    .argument("[mountpoint]", "an existing directory (default: that of the configuration)", flag(parsePath))
    .option("-f, --foreground", "stay in the foreground and log there; Ctrl-C unmounts")
    .option("-d, --debug", "the same as -f, for scripts of liveraid")
    .option("-o, --options <list>", "options of FUSE, such as allow_other", (list: string, all?: string[]) => [...(all ?? []), list])
    .option("--log <file>", "the log file (default: /var/log/cfs-pool.log, or beside a configuration outside of /etc)", flag(parsePath))
    .option("--allow-other", "let other users in, as owners, modes and ACLs allow (default for root)")
    .option("--suid", "let set-id programs work; needs root")
    .option("--dev", "let device files work; needs root")
    .addOption(httpOption())
    .addOption(scrubOption("that of the configuration, or 14d"))
    .option("--force", "accept changes although too many drives are missing; this gives up their files");
  define(
    "umount",
    "unmount a pool, and wait until its drives are free",
    [["cfs pool umount /srv/pool", "prints nothing if it succeeds"]],
    (actions, mountpoint) => actions.unmount(mountpoint),
  ).argument("[mountpoint]", "the mount point, instead of -c", flag(parsePath));
  define(
    "status",
    "show drives, parity lag and what is at risk",
    [["cfs pool status", "the exit code is 3 if the pool is not healthy"]],
    (actions) => actions.status(),
  );
  define(
    "import",
    "adopt the files that are on the drives already, and compute their parity",
    [["cfs pool import", "the files stay where they are"]],
    (actions) => actions.import(),
  )
    .option("--liveraid <file>", "take symbolic links and the owners of directories from this content file of liveraid", flag(parsePath))
    .option("--reset", "after the loss of all content files: make a new pool of the files on the drives")
    .option("--force", "with --reset: give up the drives that are missing");
}

function defineCare(define: Define): void {
  define(
    "scrub",
    "read and verify all data and parity, and name damaged files",
    [
      ["cfs pool scrub", "the exit code is 3 if something is damaged"],
      ["cfs pool scrub --repair", "repair data from parity, and parity from data"],
    ],
    (actions) => actions.scrub(),
  ).option("--repair", "repair what is damaged");
  define(
    "rebuild",
    "restore a drive that was missing or lost",
    [
      ["cfs pool rebuild d2", "onto the disk that is mounted at its place"],
      ["cfs pool rebuild d2 --spread", "onto the free space of the other drives"],
      ["cfs pool rebuild parity1", "compute a parity file again"],
    ],
    (actions, drive) => actions.rebuild(drive),
  )
    .argument("[drive]", "its name, as status shows it")
    .option("-d, --drive <drive>", "the same, as liveraid takes it")
    .option("--spread", "use the other drives, and remove this one from the pool");
  define(
    "replace",
    "put a new disk in the place of a working or lost one",
    [["cfs pool replace d2 /mnt/new", "it changes the configuration file too"]],
    (actions, drive, path) => actions.place("replace", drive, path),
  )
    .argument("<drive>", "its name, as status shows it")
    .argument("<directory>", "where the new disk is mounted", flag(parsePath));
  define(
    "add",
    "add a data drive or a parity level",
    [
      ["cfs pool add d5 /mnt/new", "more space; import adopts its files"],
      ["cfs pool add parity2 /mnt/new", "one more disk may fail"],
    ],
    (actions, drive, path) => actions.place("add", drive, path),
  )
    .argument("<name>", "any new name for a data drive, or parity2 to parity6")
    .argument("<directory>", "where the disk is mounted", flag(parsePath));
  define(
    "drain",
    "move all files to the other drives, and remove the drive",
    [
      ["cfs pool drain d2", "then the disk can be unplugged"],
      ["cfs pool drain parity2", "remove the last parity level"],
    ],
    (actions, drive) => actions.drain(drive),
  ).argument("<drive>", "its name, as status shows it");
}

function poolNotifyCommand(ui: Ui, ended: Ended): Command {
  const ask: AskNotices<PoolFlags> = async (flags, call) =>
    (await import("../pool/pool-actions.ts")).withPool(flags, ui, ended, (actions) => call(actions.notices));
  const notify = notifyCommand("pool", ask, ui, ended);
  const meaning = "the configuration (default: /etc/cfs/pool.conf, or that of the only mounted pool)";
  for (const command of notify.commands) command.option("-c, --config <file>", meaning, flag(parsePath));
  return notify;
}

export function poolCommand(ui: Ui, ended: Ended): Command {
  const pool = newCommand({
    name: "pool",
    description: "join the disks of one machine into one tree, with live parity",
    examples: [
      ["cfs pool create --data /mnt/a /mnt/b --parity /mnt/p", "write the configuration"],
      ["cfs pool import", "protect the files that are on the disks"],
      ["cfs pool mount /srv/pool", "use all of them as one tree"],
    ],
  });
  const define: Define = (name, description, examples, action) => {
    const command = newCommand({ name, description, examples });
    pool.addCommand(command);
    const meaning = `the configuration (default: /etc/cfs/pool.conf${name === "create" || name === "mount" ? "" : ", or that of the only mounted pool"})`;
    return command.option("-c, --config <file>", meaning, flag(parsePath)).action(async () => {
      const { withPool } = await import("../pool/pool-actions.ts");
      const [first = "", second = ""] = command.processedArgs as (string | undefined)[];
      await withPool(command.opts<PoolFlags>(), ui, ended, (actions) => action(actions, first, second));
    });
  };
  defineUse(define);
  defineCare(define);
  return pool.addCommand(poolNotifyCommand(ui, ended));
}
