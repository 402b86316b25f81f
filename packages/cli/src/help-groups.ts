/**
 * Sorts the long lists of `cfs --help` and `cfs admin --help` by task, with the daily ones first.
 */
import type { Command } from "commander";

const groupsByPath: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  cfs: {
    "Every day": "status dashboard admin mount umount trash quota du top",
    "Work with files": "sync clone policy info watch warmup",
    "Set up": "setup server pool disks enrol login logout",
    "Serve S3, NFS, SMB and disks": "gateway volume",
    "Check and recover": "doctor fsck bench repair salvage decrypt upgrade",
    "Run by other programs": "agent csi kubernetes conduit mount-helper umount-helper",
    "About cfs": "version reference",
  },
  "cfs admin": {
    "Every day": "status dashboard space events notify drive snapshot quota",
    "Get files back": "trash versions ls restore",
    "S3 and other gateways": "bucket key kms gateway volume",
    "Servers and drives": "node maintenance scrub rebalance safety preview plan upgrade time shutdown",
    "Load and activity": "figures client host workers rate",
    "Who may do what": "token tenant person login-provider issuer principal authority encryption audit",
    "Rules for directories": "retention reduce cache discard",
    "Find files and changes": "find top-dirs top-users stale query index feed webhook",
    "Copies in other places": "tier drill origin site",
  },
};

const tasks: readonly (readonly [task: string, line: string])[] = [
  ["get a deleted file back", "cfs trash restore FILE"],
  ["get an older version back", "cfs admin versions FILE"],
  ["schedule snapshots", "cfs admin snapshot schedule DIR --every 1h --keep 24"],
  ["set a quota", "cfs admin quota set DIR --bytes 100G"],
  ["get mail about troubles", "cfs admin notify add NAME --mail TO --smtp URL"],
  ["replace a disk", "cfs admin drive replace DRIVE NEW_DIR"],
  ["give somebody an S3 key", "cfs admin key create --user USER"],
  ["share a bucket with all", "cfs admin bucket set BUCKET --access public"],
];

export const taskHelp: string = `\nHow to:\n${tasks.map(([task, line]) => `  ${task.padEnd(26)} ${line}`).join("\n")}`;

/** Returns whether the command at `path` has groups. What is in none of them comes last. */
export function groupByTask(command: Command, path: string): boolean {
  const groups = groupsByPath[path];
  if (groups === undefined) return false;
  const places = Object.entries(groups).flatMap(([heading, names]) => names.split(" ").map((name) => ({ heading, name })));
  const placeOf = (child: Command): number => places.findIndex(({ name }) => name === child.name());
  for (const child of command.commands) child.helpGroup(`${places[placeOf(child)]?.heading ?? "Other commands"}:`);
  // Commander has no other way to order groups.
  (command.commands as Command[]).sort((one, two) => (placeOf(one) + 1 || places.length + 1) - (placeOf(two) + 1 || places.length + 1));
  command.commandsGroup(path === "cfs" ? "About cfs:" : "Help:").helpCommand("help [command]", "show the help of a command");
  return true;
}
