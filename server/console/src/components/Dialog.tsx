// A modal dialog. The browser traps the focus, closes it on Escape and restores the focus.

import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';

interface Props {
  title: string;
  /** Prevents closing while a request is running, so that its outcome is seen. */
  isBusy?: boolean;
  onClose: () => void;
  children: ComponentChildren;
}

/** A change often removes or disables the button that started it. The focus then moves to its card. */
function keepFocusNear(opener: Element): void {
  const card = opener.closest<HTMLElement>('section.card');
  const abort = new AbortController();
  const check = () => {
    if (opener.isConnected && !opener.matches(':disabled')) return;
    abort.abort();
    (card?.isConnected ? card : document.querySelector('h1'))?.focus({ preventScroll: true });
  };
  const observer = new MutationObserver(check);
  observer.observe(document.body, { subtree: true, childList: true, attributeFilter: ['disabled'] });
  abort.signal.addEventListener('abort', () => observer.disconnect());
  addEventListener('focusin', ({ target }) => target !== opener && abort.abort(), { signal: abort.signal });
}

export function Dialog({ title, isBusy, onClose, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const element = dialog.current;
    const opener = document.activeElement;
    element?.showModal();
    return () => {
      element?.close();
      if (opener) keepFocusNear(opener);
    };
  }, []);
  const onCancel = (event: Event) => {
    if (isBusy) event.preventDefault();
  };
  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={onClose} onCancel={onCancel}>
      <h2 id={titleId}>{title}</h2>
      {children}
    </dialog>
  );
}
