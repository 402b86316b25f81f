/** A command for a terminal. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { withServers } from "../command-servers.ts";
import { shown } from "../text.ts";
import { Icon } from "./icon.tsx";

export function Command({ text }: { readonly text: string }): JSX.Element {
  const line = shown(withServers(text));
  const [result, setResult] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => setResult(""), 2_000);
    return () => clearTimeout(timer);
  }, [result]);
  const copy = (): void => {
    navigator.clipboard.writeText(line).then(
      () => setResult("Copied"),
      () => setResult("Not copied"),
    );
  };
  return (
    <div class="command">
      <code>{line}</code>
      <span role="status">{result}</span>
      <button type="button" class="quiet" onClick={copy} aria-label="Copy the command">
        <Icon name="copy" />
      </button>
    </div>
  );
}
