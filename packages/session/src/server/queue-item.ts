/** What waits in the queue of a session (command-queue.ts). */
import type { CfsError } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import type { NumberedWrite } from "../format/allotment-format.ts";
import type { PushedSegment } from "./ports.ts";
import type { PayloadGroup } from "./write-groups.ts";

export type Item =
  | { readonly kind: "packed"; readonly writes: readonly NumberedWrite[]; readonly take: () => PushedSegment }
  | { readonly kind: "group"; readonly group: PayloadGroup }
  | { readonly kind: "command"; readonly seq: number; readonly command: ClientCommand; readonly payload: Uint8Array | null }
  | {
      readonly kind: "judged";
      readonly seq: number;
      readonly command: ClientCommand;
      readonly payload: Uint8Array | null;
      readonly why: Promise<CfsError | null>;
    }
  | { readonly kind: "wait"; readonly work: () => Promise<void>; readonly isNeedless?: Promise<boolean> | undefined }
  | { readonly kind: "request"; readonly passesAtimes: boolean; readonly holdsBack?: true; readonly answer: () => void };

type WithCommands = Exclude<Item, { readonly kind: "request" | "wait" }>;

/** At least one, and all of one shard. */
export function commandsOf(item: WithCommands): readonly { readonly command: ClientCommand }[] {
  if (item.kind === "packed") return item.writes;
  return item.kind === "group" ? item.group.writes : [item];
}

export function commandOf(item: WithCommands): ClientCommand {
  return (commandsOf(item)[0] as { readonly command: ClientCommand }).command;
}
