// Opens a statement on the SQL page. A real link would leave the statement in the browser's history.

import { openInEditor } from '../state/editor';

export function EditorLink({ statement, children = 'Open in editor' }: { statement: string; children?: string }) {
  return (
    <button type="button" class="link editor-link" onClick={() => openInEditor(statement)}>
      {children}
    </button>
  );
}
