/** The options of FUSE that people bring from liveraid, which passes `-o` on to libfuse. */
import { shownText } from "@cfs/core";
import { UsageError } from "../input/parse.ts";

/** A pool behaves like this anyway, or only mount(8) reads them. */
const withoutEffect = ["", "default_permissions", "defaults", "rw", "relatime", "nonempty", "use_ino", "nofail", "nosuid", "nodev"];
const withEffect = ["allow_other", "suid", "dev"];

/** The single options. An option that a pool would not keep is refused. */
export function fuseOptionsIn(lists: readonly string[]): readonly string[] {
  const options = lists.flatMap((list) => list.split(",")).map((option) => option.trim());
  const unknown = options.find((option) => !withEffect.includes(option) && !withoutEffect.includes(option));
  if (unknown !== undefined)
    throw new UsageError(`a pool has no option ${shownText(unknown)}`, "leave it out; for ro, noexec and the like, use a bind mount");
  return options;
}
