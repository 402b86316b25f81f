/** A command for a terminal. The dashboard changes nothing by itself. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { shown } from "../text.ts";
import { Icon } from "./icon.tsx";

export function Command({ text }: { readonly text: string }): JSX.Element {
  const [result, setResult] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => setResult(""), 2_000);
    return () => clearTimeout(timer);
  }, [result]);
  const copy = (): void => {
    navigator.clipboard.writeText(shown(text)).then(
      () => setResult("Copied"),
      () => setResult("Not copied"),
    );
  };
  return (
    <div class="command">
      <code>{shown(text)}</code>
      <span role="status">{result}</span>
      <button type="button" class="quiet" onClick={copy} aria-label="Copy the command">
        <Icon name="copy" />
      </button>
    </div>
  );
}
