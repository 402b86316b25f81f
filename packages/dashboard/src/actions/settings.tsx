/**
 * The settings of one directory. The table of core gives the fields, and the servers plan the
 * change.
 */
import type { PolicyShowReply, PolicyStep } from "@cfs/api";
import { parseSettings, policyNames, policyTable, settingsOf } from "@cfs/core/typed-changes";
import type { NamedSetting, PolicyName } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { sentence, shown } from "../text.ts";
import { directoryHint, useTyped } from "./fields.tsx";
import { Preview, usePreview } from "./preview.tsx";
import { commandsOf, lossesOf, wishOf } from "./setting-changes.ts";
import type { Texts } from "./setting-changes.ts";
import { absolutePath, reading } from "./typed.ts";

interface SettingsProps {
  /** As replies spell it: \xNN is one byte. */
  readonly path?: string | undefined;
}

function Changes({ steps }: { readonly steps: readonly PolicyStep[] }): JSX.Element {
  if (steps.length === 0) return <p>The directory has these settings already.</p>;
  return (
    <ul>
      {steps
        .flatMap(({ changes }) => changes)
        .map(({ name, before, after }) => (
          <li key={name}>
            <code>{name}</code>: {before || "not set"} → {after || "not set"}
          </li>
        ))}
    </ul>
  );
}

export function Losses({ losses }: { readonly losses: readonly string[] }): JSX.Element {
  return (
    <>
      {losses.map((loss) => (
        <strong key={loss}>{sentence(loss)}</strong>
      ))}
    </>
  );
}

function hintOf({ name, help, type, fallback }: NamedSetting, { path, settings }: PolicyShowReply): string {
  const above = settings.find((one) => one.name === name && one.from !== path);
  const usual = fallback === undefined ? "" : `; ${type.format(fallback)} without it`;
  return [`${help} (${type.range}${usual})`, above ? `${above.from} has ${above.value}` : "", above?.excluded ?? ""]
    .map(sentence)
    .join(" ");
}

function ownTexts(now: PolicyShowReply | undefined): Texts {
  return Object.fromEntries((now?.settings ?? []).filter(({ from }) => from === now?.path).map(({ name, value }) => [name, value]));
}

interface GroupProps {
  readonly policy: PolicyName;
  readonly now: PolicyShowReply;
  readonly texts: Texts;
  readonly onEdit: (name: string, text: string) => void;
}

function Group({ policy, now, texts, onEdit }: GroupProps): JSX.Element {
  const settings = settingsOf(policy);
  const { title } = policyTable[policy];
  return (
    <details>
      <summary>
        {title.charAt(0).toUpperCase() + title.slice(1)}{" "}
        <small>{shown(settings.flatMap(({ name }) => (texts[name] ? `${name}=${texts[name]}` : [])).join(" "))}</small>
      </summary>
      <div class="fields">
        {settings.map((setting) => {
          const { name } = setting;
          const text = texts[name] ?? "";
          const { problem } = reading(() => parseSettings(text.trim() === "" ? [] : [`${name}=${text}`]));
          return (
            <Field
              key={name}
              label={name}
              value={text}
              hint={hintOf(setting, now)}
              problem={problem}
              onInput={(typed) => onEdit(name, typed)}
            />
          );
        })}
      </div>
    </details>
  );
}

function SettingsForm({ path: given }: SettingsProps): JSX.Element {
  const home = useMe()?.tenant?.path ?? "";
  const path = useTyped(given ?? home, absolutePath);
  const [edits, setEdits] = useState<Texts>({});
  const present = usePreview("policyShow", path.value === undefined ? undefined : { path: path.value });
  const now = present.data;
  const own = ownTexts(now);
  const wish = wishOf(path.value ?? "PATH", own, edits);
  const { problem } = reading(() => parseSettings(wish.set));
  const isComplete = now !== undefined && problem === "" && wish.set.length + wish.unset.length > 0;
  const plan = usePreview("policyPlan", isComplete ? { wishes: [wish], mayShorten: true } : undefined);
  const steps = plan.data?.flatMap((page) => page.steps) ?? [];
  const losses = lossesOf(steps);
  const effect = isComplete ? (
    <Preview answer={plan}>
      {() => (
        <>
          <Changes steps={steps} />
          <Losses losses={losses} />
        </>
      )}
    </Preview>
  ) : (
    <Preview answer={present}>{() => shown(problem) || "Change a setting to see the effect. An empty field removes its setting."}</Preview>
  );
  const run = async (): Promise<JSX.Element> => {
    const reply = await call("policySet", { ...wish, mayShorten: losses.length > 0 });
    return (
      <>
        <p>The settings are saved.</p>
        <Changes steps={reply.steps} />
      </>
    );
  };
  const onEdit = (name: string, text: string): void => setEdits((old) => ({ ...old, [name]: text }));
  return (
    <ActionForm
      effect={effect}
      command={commandsOf(wish)}
      destroys={losses.length > 0 ? wish.path : undefined}
      isReady={steps.length > 0}
      submit="Save"
      run={run}
    >
      {given === undefined && <Field label="Directory" hint={directoryHint} {...path.props} />}
      {now !== undefined && (
        <div class="groups">
          {policyNames.map((policy) => (
            <Group key={policy} policy={policy} now={now} texts={{ ...own, ...edits }} onEdit={onEdit} />
          ))}
        </div>
      )}
    </ActionForm>
  );
}

export function DirectorySettingsAction({ path }: SettingsProps): JSX.Element {
  const label = path === undefined ? "Change settings" : "Settings";
  return (
    <Action call="policySet" label={label} title={`${label} of ${shown(path ?? "a directory")}`}>
      <SettingsForm path={path} />
    </Action>
  );
}
