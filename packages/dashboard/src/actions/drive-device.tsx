/** The raw device that the form of a new drive can name. A browser never wipes one. */
import type { DeviceWish } from "@cfs/api";
import type { JSX } from "preact";
import { CallError, useNodes } from "../api.ts";
import { withServers } from "../command-servers.ts";
import { useMe } from "../me.ts";
import { Field } from "../parts/action-form.tsx";
import { shown } from "../text.ts";
import { useTyped } from "./fields.tsx";
import { absolutePath } from "./typed.ts";

export interface DeviceField {
  readonly field: JSX.Element | null;
  readonly effect: JSX.Element | null;
  readonly isReady: boolean;
  /** For the command, and for the call. */
  readonly words: readonly string[];
  readonly request: { readonly device?: DeviceWish };
}

/** An earlier release would ignore the device, and make a drive of the directory alone. */
const knowsDevices = ({ version }: { readonly version: string }): boolean => !/^0\.[0-4]\./.test(version);

export function useDeviceField(): DeviceField {
  const [typed, isAdmin, nodes] = [useTyped("", absolutePath, ""), useMe()?.role === "admin", useNodes().data?.nodes];
  const isTooEarly = typed.text.trim() !== "" && nodes?.every(knowsDevices) !== true;
  const problem = isTooEarly ? "raw devices need cfs 0.5.0 on all servers" : typed.props.problem;
  const path = typed.value ?? "";
  const hint = "A disk without a file system, such as /dev/nvme1n1, which the server may write to";
  return {
    field: isAdmin ? <Field label="Raw device (optional)" hint={hint} {...typed.props} problem={problem} /> : null,
    effect: path === "" ? null : <p>File data goes to {shown(path)}. The directory keeps only identity, journal and state.</p>,
    isReady: problem === "",
    words: path === "" ? [] : ["--device", path],
    request: path === "" ? {} : { device: { path, wipe: false } },
  };
}

/** The server advises a flag, and a form has none. `command` does the same as the form. */
export function withWipeCommand(command: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof CallError) || error.code !== "NOT_EMPTY" || !error.next.includes("--wipe")) throw error;
    const next = `the dashboard wipes no device. If nobody needs that data, run "${withServers(`${command} --wipe`)}" in a terminal`;
    throw new CallError(error.status, { code: error.code, message: error.message, next });
  };
}
