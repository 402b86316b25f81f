/** Adds, tests and removes the targets of notices. No command line that it shows has a secret. */
import type { NoticeTarget } from "@cfs/api";
import type { JSX } from "preact";
import { useId, useState } from "preact/hooks";
import { call } from "../api.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { shown } from "../text.ts";
import { Check, Select } from "./fields.tsx";
import { commandLine, flagWords } from "./typed.ts";

type Kind = NoticeTarget["kind"];
type Texts = Readonly<Record<"name" | "to" | "smtp" | "from" | "url" | "user" | "password" | "ca" | "dashboard", string>>;

interface Input {
  readonly value: string;
  readonly onInput: (text: string) => void;
}

export const kindNames: Readonly<Record<Kind, string>> = {
  mail: "Mail",
  slack: "Slack",
  ntfy: "ntfy",
  teams: "Microsoft Teams",
  json: "Webhook with JSON",
  heartbeat: "Heartbeat",
};
const blank: Texts = { name: "", to: "", smtp: "", from: "", url: "", user: "", password: "", ca: "", dashboard: "" };

function Password({ label, value, onInput }: Input & { readonly label: string }): JSX.Element {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input id={id} type="password" autocomplete="new-password" value={value} onInput={(event) => onInput(event.currentTarget.value)} />
      <small>Nothing shows it again</small>
    </div>
  );
}

function Authority({ value, onInput }: Input): JSX.Element {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>Certificate of a private authority</label>
      <textarea id={id} rows={3} spellcheck={false} value={value} onInput={(event) => onInput(event.currentTarget.value)} />
    </div>
  );
}

function addCommand(kind: Kind, { name, to, smtp, from, user, password, ca, dashboard }: Texts, replaces: boolean): string {
  const web = kind === "heartbeat" ? { "heartbeat-file": "URL_FILE" } : { "webhook-file": "URL_FILE", format: kind };
  const way = kind === "mail" ? { mail: to, smtp: smtp.replace(/\/\/.*@/, "//"), from } : web;
  const flags = flagWords({ ...way, user, "password-file": password && "PASSWORD_FILE", "ca-file": ca && "CA_FILE", dashboard });
  return commandLine("admin notify add", name.trim() || "NAME", ...flags, ...(replaces ? ["--replace"] : []));
}

function AddForm(): JSX.Element {
  const [kind, setKind] = useState<Kind>("mail");
  const [texts, setTexts] = useState(blank);
  const [replaces, setReplaces] = useState(false);
  const input = (name: keyof Texts): Input => ({ value: texts[name], onInput: (text) => setTexts((old) => ({ ...old, [name]: text })) });
  const of = (name: keyof Texts): string => texts[name].trim();
  const isMail = kind === "mail";
  const run = async (): Promise<string> => {
    const key = { url: of(isMail ? "smtp" : "url"), user: of("user"), password: of("password"), dashboard: of("dashboard"), ca: of("ca") };
    const mail = isMail && {
      to: of("to")
        .split(/[,;]/)
        .filter((one) => one.trim() !== ""),
      from: of("from"),
    };
    await call("noticeAdd", { name: of("name"), kind, key, ...mail, replaces });
    return "The target has accepted a test, and is added.";
  };
  const gets =
    kind === "heartbeat" ? "a call each minute while the cluster serves" : "a message when a trouble begins, and one when it has ended";
  return (
    <ActionForm
      effect={`The cluster sends a test now. If that works, the target gets ${gets}.`}
      command={addCommand(kind, texts, replaces)}
      isReady={![of("name"), ...(isMail ? [of("to"), of("smtp")] : [of("url")])].includes("")}
      submit="Test and add"
      run={run}
    >
      <Field label="Name" hint="Such as ops" {...input("name")} />
      <Select label="Kind" value={kind} onInput={setKind} options={Object.entries(kindNames) as [Kind, string][]} />
      {isMail && <Field label="Recipients" hint="With commas between them" {...input("to")} />}
      {isMail && (
        <Field label="Mail server" hint="smtps://HOST for TLS, smtp://HOST for STARTTLS, or smtp+plain://HOST" {...input("smtp")} />
      )}
      {!isMail && <Field label="URL" hint="Only its host is shown again" {...input("url")} />}
      <div class="fields">
        <Field label="User" hint="Empty without a login" {...input("user")} />
        <Password label={isMail ? "Password" : "Password or token"} {...input("password")} />
      </div>
      <details>
        <summary>More settings</summary>
        <div class="form">
          {isMail && <Field label="Sender" hint="Empty for the user, or the first recipient" {...input("from")} />}
          <Field label="Address of the dashboard" hint="For links; empty for the server that sends" {...input("dashboard")} />
          <Authority {...input("ca")} />
          <Check label="Replace the target of this name" value={replaces} onInput={setReplaces} />
        </div>
      </details>
    </ActionForm>
  );
}

export function NoticeAddAction(): JSX.Element {
  return (
    <Action call="noticeAdd" label="Add a target" title="Add a target of notices">
      <AddForm />
    </Action>
  );
}

export function NoticeActions({ name, address }: NoticeTarget): JSX.Element {
  return (
    <>
      <Action call="noticeTest" label="Test" title={`Test the target ${name}`}>
        <ActionForm
          effect={`The cluster sends a test to ${shown(address)}`}
          command={commandLine("admin notify test", name)}
          submit="Send"
          run={() => call("noticeTest", { name }).then(() => "The target has accepted the test.")}
        />
      </Action>
      <Action call="noticeRemove" label="Remove" title={`Remove the target ${name}`}>
        <ActionForm
          effect="It gets no more notices, and the cluster forgets its address and password."
          command={commandLine("admin notify remove", name)}
          destroys={name}
          submit="Remove"
          run={() => call("noticeRemove", { name }).then(() => "The target is removed.")}
        />
      </Action>
    </>
  );
}
