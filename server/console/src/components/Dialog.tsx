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

export function Dialog({ title, isBusy, onClose, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    return () => element?.close();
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
