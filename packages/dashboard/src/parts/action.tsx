/**
 * The button that begins a change, and the dialog that it opens.
 *
 * The frame owns the dialog, because a change often removes the row that has the button.
 */
import { createContext } from "preact";
import type { ComponentChildren, JSX } from "preact";
import { useContext, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useMe } from "../me.ts";
import type { CallName } from "../me.ts";
import type { Column } from "./table.tsx";

interface Opened {
  /** It begins with the label, and names the object: "Replace the drive /dev/sdb". */
  readonly title: string;
  /** A component that renders an `ActionForm`. It is mounted when the dialog opens. */
  readonly children: ComponentChildren;
}

/** A large cluster has thousands of buttons, and a query for each would have its own timers. */
const Allowed = createContext<readonly string[] | undefined>(undefined);
const Open = createContext<(opened: Opened) => void>(() => undefined);

/**
 * The browser gives the focus back to the button. If the change removes that, the heading gets it.
 */
function keepFocus(): () => void {
  const look = (): void => {
    if (document.activeElement !== document.body) return;
    document.querySelector("h1")?.focus({ preventScroll: true });
    observer.disconnect();
  };
  const observer = new MutationObserver(look);
  observer.observe(document.body, { childList: true, subtree: true });
  document.activeElement?.addEventListener("keydown", () => observer.disconnect(), { once: true });
  addEventListener("pointerdown", () => observer.disconnect(), { once: true });
  look();
  return () => observer.disconnect();
}

/** Escape would look like a way to stop a change that runs, and would lose its result. */
function stayWhileBusy(event: Event & { readonly currentTarget: Element }): void {
  if (event.currentTarget.querySelector('form[aria-busy="true"]') !== null) event.preventDefault();
}

export function ActionHost({ children }: { readonly children: ComponentChildren }): JSX.Element {
  const [opened, setOpened] = useState<Opened | null>(null);
  const dialog = useRef<HTMLDialogElement>(null);
  const allowed = useMe()?.calls;
  const id = useId();
  const wasOpen = useRef(false);
  useLayoutEffect(() => {
    dialog.current?.showModal();
    if (opened !== null) wasOpen.current = true;
    return opened === null && wasOpen.current ? keepFocus() : undefined;
  }, [opened]);
  return (
    <Open.Provider value={setOpened}>
      <Allowed.Provider value={allowed}>
        {children}
        {opened !== null && (
          <dialog ref={dialog} aria-labelledby={id} onCancel={stayWhileBusy} onClose={() => setOpened(null)}>
            <h2 id={id}>{opened.title}</h2>
            {opened.children}
          </dialog>
        )}
      </Allowed.Provider>
    </Open.Provider>
  );
}

/** Shows nothing to a role that may not make `call`. */
export function Action({ call, label, ...opened }: Opened & { readonly call: CallName; readonly label: string }): JSX.Element | null {
  const open = useContext(Open);
  if (useContext(Allowed)?.includes(call) !== true) return null;
  // Rows come and go. By the key, a button that has the focus never becomes that of another row.
  return (
    <button key={opened.title} type="button" class="action" aria-label={opened.title} aria-haspopup="dialog" onClick={() => open(opened)}>
      {label}
    </button>
  );
}

/**
 * The last column of a table, with buttons. A role that may make none of `calls` gets no column.
 */
export function useActionColumn<Row>(calls: readonly CallName[], buttons: (row: Row) => ComponentChildren): Column<Row>[] {
  const allowed = useContext(Allowed) ?? [];
  if (!calls.some((call) => allowed.includes(call))) return [];
  return [{ title: "Actions", kind: "number", cell: (row) => <div class="actions">{buttons(row)}</div> }];
}
