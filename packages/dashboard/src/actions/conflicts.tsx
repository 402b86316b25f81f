/** Resolves a conflict between two sites: one version stays, and the other is deleted. */
import type { SiteConflictInfo } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api.ts";
import { ActionForm } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { shown } from "../text.ts";
import { Select } from "./fields.tsx";
import { commandLine } from "./typed.ts";

interface ConflictProps {
  readonly conflict: SiteConflictInfo;
}

const sites = { mine: "this site", theirs: "the other site" } as const;

function effectOf({ path, keptPath, sizeBytes, winner, kind }: SiteConflictInfo, keep: keyof typeof sites): string {
  const other = `${keptPath} (${formatBytes(sizeBytes)})`;
  if (keep === winner) return `${path} stays as it is.${keptPath === "" ? "" : ` The other version, ${other}, is deleted on both sites.`}`;
  if (kind === "attributes") return `${path} gets the owner, mode and attributes that ${sites[keep]} gave it. Its content stays.`;
  if (keptPath !== "") return `${other} takes the place of ${path} on both sites. What is there now is deleted.`;
  return `${path} is ${kind === "moved" ? "moved" : "deleted"} on both sites, as ${sites[keep]} had done.`;
}

function ResolveForm({ conflict }: ConflictProps): JSX.Element {
  const { id, path, winner } = conflict;
  const [keep, setKeep] = useState(winner);
  const options = (["mine", "theirs"] as const).map(
    (side) => [side, `That of ${sites[side]}${side === winner ? " (in place now)" : ""}`] as const,
  );
  const run = async (): Promise<string> => {
    await call("siteResolve", { id, keep });
    return `The version of ${sites[keep]} stays, on both sites.`;
  };
  return (
    <ActionForm
      effect={shown(effectOf(conflict, keep))}
      command={commandLine("admin site conflicts resolve", id, "--keep", keep)}
      destroys={path.slice(path.lastIndexOf("/") + 1).trim() || id}
      submit="Resolve"
      run={run}
    >
      <Select label="Version to keep" value={keep} onInput={setKeep} options={options} />
    </ActionForm>
  );
}

export function ResolveAction({ conflict }: ConflictProps): JSX.Element {
  return (
    <Action call="siteResolve" label="Resolve" title={`Resolve the conflict of ${shown(conflict.path)}`}>
      <ResolveForm conflict={conflict} />
    </Action>
  );
}
