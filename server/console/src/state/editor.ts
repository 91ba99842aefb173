// The SQL page's state between visits. It is never stored or put in the URL, because statements can contain secrets.

import { href } from './route';

interface EditorState {
  draft?: string;
  /** A statement that replaces the draft when the page next renders. */
  opened?: string;
}

export const editorState: EditorState = {};

export const editorEvents = new EventTarget();

export function openInEditor(statement: string): void {
  editorState.opened = statement;
  editorEvents.dispatchEvent(new Event('open'));
  location.hash = href('sql');
}
