/** Whether what `cfs setup` has configured runs, now and after a boot. */
import { listCfsMounts, shellWord } from "@cfs/core";
import { configuredServers, type Instance, mountConfigPath, onlyInstance } from "../setup/config-files.ts";
import { enabledMountUnits, hasSystemd, mountpointOf } from "../setup/systemd.ts";
import { type Finding, fine, problem, warning } from "./finding.ts";

export interface ServerFacts {
  /** Its drives hold a file system. */
  readonly isSetUp: boolean;
  readonly isRunning: boolean;
  /** Null without systemd. */
  readonly isEnabled: boolean | null;
}

export interface MountFacts {
  readonly isConfigured: boolean;
  readonly enabledUnits: readonly string[];
  readonly mountpoints: readonly string[];
}

export function judgeServer({ isSetUp, isRunning, isEnabled }: ServerFacts, { config, unit }: Instance = onlyInstance): Finding {
  const isAlone = unit === onlyInstance.unit;
  const [check, cost] = ["unit.server", isAlone ? "this machine is no server" : "the cluster lacks its drives"];
  if (!isSetUp) {
    const next = `repeat cfs setup init, or cfs setup join with a new token; to give up: rm ${config}`;
    return problem(check, `${config} exists, but the set-up has not finished`, cost, next);
  }
  const enable = `run: systemctl enable --now ${unit}`;
  if (isRunning && isEnabled === false) return warning(check, `${unit} is not enabled`, "the server does not start at boot", enable);
  if (isRunning) return fine(check, `${isAlone ? "the server of this machine" : unit} runs`);
  if (isEnabled === null) return problem(check, "the server of this machine does not run", cost, "let your service manager start it");
  if (!isEnabled) return problem(check, `${config} exists, but ${unit} is not enabled`, cost, enable);
  const next = `run: systemctl start ${unit}; if that fails, see: journalctl -u ${unit}`;
  return problem(check, `${unit} is enabled, but the server does not run`, cost, next);
}

export function judgeMounts({ isConfigured, enabledUnits, mountpoints }: MountFacts): Finding[] {
  const [check, cost] = ["unit.mount", "programs here do not reach the files"];
  if (isConfigured && enabledUnits.length === 0 && mountpoints.length === 0) {
    const next = `run: cfs setup mount DIR; to give up: rm ${mountConfigPath}`;
    return [problem(check, `${mountConfigPath} names servers, but nothing is mounted`, cost, next)];
  }
  return enabledUnits.map((unit) => {
    const path = mountpointOf(unit);
    if (mountpoints.includes(path)) return fine(check, `cfs is mounted at ${shellWord(path)}`);
    const next = `run: cfs setup mount ${shellWord(path)}; to give up: systemctl disable ${shellWord(unit)}`;
    return problem(check, `${unit} is enabled, but cfs is not mounted at ${shellWord(path)}`, cost, next);
  });
}

export function mountFindings(): Finding[] {
  return judgeMounts({
    isConfigured: configuredServers() !== null,
    enabledUnits: hasSystemd() ? enabledMountUnits() : [],
    mountpoints: listCfsMounts().map(({ mountpoint }) => mountpoint),
  });
}
