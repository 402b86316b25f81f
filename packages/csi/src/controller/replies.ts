/** Parts of the controller's answers, and the refusals that several of its calls share. */
import type { Volume, VolumeContentSource, VolumeEntry } from "../generated/messages.ts";
import { quoted, refusal } from "../status.ts";
import type { Source } from "./volume-records.ts";

export function contentSourceOf(source: Source | null): VolumeContentSource | null {
  if (source === null) return null;
  return source.kind === "snapshot"
    ? { snapshot: { snapshotId: source.id }, volume: null }
    : { snapshot: null, volume: { volumeId: source.id } };
}

/** `problem` is empty for a healthy volume. */
export function entryOf(volume: Volume, problem: string): VolumeEntry {
  return { volume, status: { volumeCondition: { abnormal: problem !== "", message: problem || "the volume is healthy" } } };
}

export function missing(what: Source["kind"], id: string): Error {
  return refusal("NOT_FOUND", `there is no ${what} ${quoted(id)} in cfs`, "check the id, and the --server and --root of the controller");
}

export function conflict(what: Source["kind"], key: string, difference: string): Error {
  return refusal("EXISTS", `the ${what} ${key} exists with ${difference}`, "use another name");
}

export function foreign(id: string, verb: "delete" | "expand"): Error {
  const next = verb === "delete" ? "use the policy Retain, and delete it by hand" : "change its size by hand";
  return refusal("BUSY", `this controller has not made ${quoted(id)}, so it does not ${verb} it`, next);
}
