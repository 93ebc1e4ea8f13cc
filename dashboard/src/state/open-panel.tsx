import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';

interface OpenPanelProps {
  /** null while nothing is open. */
  readonly name: string | null;
  readonly isStale?: boolean;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/**
 * The panel beside a list. On a narrow screen it is above the list, so the page scrolls up to it. It gets the focus, so that users of a
 * keyboard don't have to pass the rest of the list, and returns it when it closes.
 */
export function OpenPanel({ name, isStale = false, onClose, children }: OpenPanelProps) {
  const panel = useRef<HTMLElement>(null);
  const former = useRef(name);
  /** The control that has opened the panel. */
  const opener = useRef<HTMLElement | null>(null);
  const inList = (selector: string) => panel.current?.previousElementSibling?.querySelector<HTMLElement>(selector);
  useEffect(() => {
    if (name !== null && (panel.current?.getBoundingClientRect().top ?? 0) < 0) panel.current?.scrollIntoView();
    const { activeElement: active } = document;
    // Nothing has the focus right after the page was loaded.
    if (name !== null && name !== former.current && active instanceof HTMLElement && active !== document.body) {
      if (!panel.current?.contains(active)) opener.current = active;
      panel.current?.focus({ preventScroll: true });
    }
    former.current = name;
  }, [name]);
  const close = (): void => {
    (
      inList('[aria-current=true]') ?? (opener.current?.isConnected ? opener.current : inList('.keys a, input'))
    )?.focus();
    onClose();
  };
  return (
    <section
      ref={panel}
      tabIndex={-1}
      class={`panel detail ${name === null ? '' : 'open'} ${isStale ? 'stale' : ''}`}
      aria-label={name ?? 'Nothing is open'}
    >
      {name !== null && (
        <header>
          <h2>{name}</h2>
          <button type="button" class="plain muted" aria-label="Close" onClick={close}>
            ✕
          </button>
        </header>
      )}
      {children}
    </section>
  );
}
