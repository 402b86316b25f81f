/**
 * The namespace state machine: one command in, one outcome out, and the state has changed, or
 * nothing has.
 *
 * Pure and synchronous. Invariant: everything that a command may read is read before its first
 * change, so that a partial state can throw NotCached without harm; a failed command has changed
 * nothing. Nothing of the command is kept by reference but numbers, strings and frozen sources: its
 * byte fields may be views of a network buffer.
 */
import { unreachable } from "@cfs/core";
import { setFlags } from "./access/inode-flags.ts";
import type { ClientCommand, Command, CountCommand } from "./commands.ts";
import { changeDamage } from "./damage/damage-state.ts";
import { changeFigures } from "./figures/figure-state.ts";
import { changeLedger } from "./snapshots/ledger-state.ts";
import { changeRests } from "./rests/rest-state.ts";
import { changeSpreads } from "./spreads/spreads.ts";
import { setScrub } from "./content/scrub-progress.ts";
import { deriveKeys } from "./derived/derived-state.ts";
import { dropSegment, publish, relocate } from "./content/segments.ts";
import { changeDedupe } from "./dedupe/change-dedupe.ts";
import { changeFeed } from "./feed/change-feed.ts";
import { changeKeep } from "./keep/change-keep.ts";
import { allocate } from "./operations/allocate.ts";
import { setAttributes } from "./operations/attributes.ts";
import { copyRange } from "./operations/copy-range.ts";
import { reclaim } from "./references/reclaim.ts";
import { dropContent } from "./operations/drop-content.ts";
import { borrowInodes, grantInodes, lendInodes } from "./operations/inode-grants.ts";
import { link, unlink } from "./operations/link-unlink.ts";
import { makeNode } from "./operations/make-node.ts";
import { mend } from "./operations/mend.ts";
import { handOver, reap } from "./operations/remove-node.ts";
import { rename } from "./operations/rename.ts";
import {
  closeSession,
  format,
  openSession,
  raiseRules,
  recordHolders,
  setDrive,
  setNode,
  setSpreading,
  setSuspension,
} from "./operations/system.ts";
import { intendTruncate } from "./operations/truncate.ts";
import { writeSegment } from "./operations/write-segment.ts";
import { write } from "./operations/write.ts";
import { setXattr } from "./operations/xattr.ts";
import { changeOrigin } from "./origins/change-origin.ts";
import { fail } from "./outcome.ts";
import { changeQuotas } from "./quotas/change-quotas.ts";
import { changeSnapshots } from "./snapshots/change-snapshots.ts";
import { changeScreening } from "./screening/frozen-state.ts";
import { compareReplicas } from "./state/comparison.ts";
import type { ApplyContext, Outcome, State } from "./state/state.ts";
import { changeTier } from "./tier/change-tier.ts";
import { decide, finish, forget, prepare } from "./transaction/apply-transaction.ts";
import { changeTrash } from "./trash/change-trash.ts";
import { changeTrees } from "./trees/change-trees.ts";
import { changeTrust } from "./trust/apply-trust.ts";

export function applyCommand(state: State, command: Command, context: ApplyContext): Outcome {
  switch (command.type) {
    case "makeNode":
      return makeNode(state, command, context);
    case "link":
      return link(state, command, context);
    case "unlink":
      return unlink(state, command, context);
    case "rename":
      return rename(state, command, context);
    case "setAttributes":
      return setAttributes(state, command);
    case "setXattr":
      return setXattr(state, command);
    case "setFlags":
      return setFlags(state, command);
    case "write":
      return write(state, command, context);
    case "allocate":
      return allocate(state, command);
    case "copyRange":
      return copyRange(state, command);
    case "reap":
      return reap(state, command);
    case "grantInodes":
      return grantInodes(state, command);
    case "lendInodes":
      return lendInodes(state, command);
    case "borrowInodes":
      return borrowInodes(state, command);
    default:
      return applyServerCommand(state, command, context);
  }
}

function applyServerCommand(state: State, command: Exclude<Command, ClientCommand | CountCommand>, context: ApplyContext): Outcome {
  switch (command.type) {
    case "openSession":
      return openSession(state, command.clientId);
    case "closeSession":
      return closeSession(state, command.clientId);
    case "setSuspension":
      return setSuspension(state, command);
    case "writeSegment":
      return writeSegment(state, command, context);
    // Its members need their session (apply-entry.ts).
    case "group":
      return fail("INVALID");
    case "publish":
      return publish(state, command);
    case "relocate":
      return relocate(state, command);
    case "dropSegment":
      return dropSegment(state, command);
    case "deriveKeys":
      return deriveKeys(state, command);
    case "setScrub":
      return setScrub(state, command);
    case "compareReplicas":
      return compareReplicas(state, command);
    case "reclaim":
      return reclaim(state, command);
    case "dropContent":
      return dropContent(state, command);
    case "intendTruncate":
      return intendTruncate(state, command);
    case "setDrive":
      return setDrive(state, command);
    case "setSpreading":
      return setSpreading(state, command);
    case "recordHolders":
      return recordHolders(state, command);
    case "raiseRules":
      return raiseRules(state, command);
    case "setNode":
      return setNode(state, command);
    case "format":
      return format(state, command);
    case "mend":
      return mend(state, command);
    case "handOver":
      return handOver(state, command);

    case "refuse":
      return { errno: command.errno };
    case "prepare":
    case "decide":
    case "finish":
    case "forget":
      return applyTransactionStep(state, command, context);
    default:
      return applyServiceChange(state, command);
  }
}

function applyServiceChange(state: State, command: Extract<Command, { readonly type: `change${string}` }>): Outcome {
  switch (command.type) {
    case "changeSpreads":
      return changeSpreads(state, command);
    case "changeDamage":
      return changeDamage(state, command);
    case "changeFigures":
      return changeFigures(state, command);
    case "changeLedger":
      return changeLedger(state, command);
    case "changeRests":
      return changeRests(state, command);
    case "changeTrust":
      return changeTrust(state, command);
    case "changeTier":
      return changeTier(state, command);
    case "changeOrigin":
      return changeOrigin(state, command);
    case "changeKeep":
      return changeKeep(state, command);
    case "changeSnapshots":
      return changeSnapshots(state, command);
    case "changeTrash":
      return changeTrash(state, command);
    case "changeScreening":
      return changeScreening(state, command);
    case "changeFeed":
      return changeFeed(state, command);
    case "changeQuotas":
      return changeQuotas(state, command);
    case "changeDedupe":
      return changeDedupe(state, command);
    case "changeTrees":
      return changeTrees(state, command);
  }
}

function applyTransactionStep(
  state: State,
  command: Extract<Command, { type: "prepare" | "decide" | "finish" | "forget" }>,
  context: ApplyContext,
): Outcome {
  switch (command.type) {
    case "prepare":
      return prepare(state, command, applyCommand);
    case "decide":
      return decide(state, command, context, applyCommand);
    case "finish":
      return finish(state, command, applyCommand);
    case "forget":
      return forget(state, command);
    default:
      return unreachable(command, "command");
  }
}
