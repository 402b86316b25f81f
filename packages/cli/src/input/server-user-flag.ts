/** `--server-user`, which each command has that can name a server. */
import { type Command, Option } from "commander";

/** The choice holds for this process and for those that it starts. */
export async function useServerUser(option: string, user: string | undefined): Promise<void> {
  if (user === undefined) return;
  const [{ uidsOf }, { acceptServerUsers }] = await Promise.all([import("@cfs/native"), import("@cfs/rpc")]);
  acceptServerUsers(await uidsOf(option, [user]));
}

/** The help of short commands leaves it out, because their refusal names it. */
export function addServerUser(command: Command, path: string): void {
  if (!command.options.some(({ long }) => long === "--server")) return;
  const text = "also accept a server of this user that has no certificates (or set CFS_SERVER_USER)";
  command
    .addOption(new Option("--server-user <user>", text).hideHelp(!/^cfs (mount|gateway)\b/.test(path)))
    .hook("preAction", () => useServerUser("--server-user", command.opts<{ serverUser?: string }>().serverUser));
}
