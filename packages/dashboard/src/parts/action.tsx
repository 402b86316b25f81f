/**
 * The button that begins a change, and the dialog that it opens.
 *
 * The frame owns the dialog, because a change often removes the row that has the button.
 */
import { createContext } from "preact";
import type { ComponentChildren, JSX } from "preact";
import { useContext, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useMay } from "../me.ts";
import type { CallName } from "../me.ts";

interface Opened {
  /** It begins with the label, and names the object: "Replace the drive /dev/sdb". */
  readonly title: string;
  /** A component that renders an `ActionForm`. It is mounted when the dialog opens. */
  readonly children: ComponentChildren;
}

const Open = createContext<(opened: Opened) => void>(() => undefined);

export function ActionHost({ children }: { readonly children: ComponentChildren }): JSX.Element {
  const [opened, setOpened] = useState<Opened | null>(null);
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => dialog.current?.showModal(), [opened]);
  return (
    <Open.Provider value={setOpened}>
      {children}
      {opened !== null && (
        <dialog ref={dialog} aria-labelledby={id} onClose={() => setOpened(null)}>
          <h2 id={id}>{opened.title}</h2>
          {opened.children}
        </dialog>
      )}
    </Open.Provider>
  );
}

/** Shows nothing to a role that may not make `call`. */
export function Action({ call, label, ...opened }: Opened & { readonly call: CallName; readonly label: string }): JSX.Element | null {
  const open = useContext(Open);
  if (!useMay(call)) return null;
  return (
    <button type="button" class="action" aria-label={opened.title} aria-haspopup="dialog" onClick={() => open(opened)}>
      {label}
    </button>
  );
}
