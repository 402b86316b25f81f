/** What waits in the queue of a session (command-queue.ts). */
import type { CfsError } from "@cfs/core";
import type { ClientCommand, GroupMember } from "@cfs/namespace";
import type { PushedSegment } from "./ports.ts";
import type { PayloadGroup } from "./write-groups.ts";

export type Item =
  | {
      readonly kind: "packed";
      readonly members: readonly GroupMember[];
      /** Whether any member is refused, if that was not known when they came. */
      readonly isRefused: Promise<boolean> | null;
      readonly take: () => PushedSegment;
    }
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
export function commandsOf(item: WithCommands): readonly GroupMember[] {
  if (item.kind === "packed") return item.members;
  return item.kind === "group" ? item.group.writes : [item];
}

export function commandOf(item: WithCommands): ClientCommand {
  return (commandsOf(item)[0] as GroupMember).command;
}
