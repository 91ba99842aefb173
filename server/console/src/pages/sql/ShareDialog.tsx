// Shows a link to a statement.

import { Dialog } from '../../components/Dialog';
import { Notice } from '../../components/messages';
import { mayContainSecret } from '../../sql/classify';
import { href } from '../../state/route';
import { useAction } from '../../state/useAction';

export function ShareDialog({ statement, onClose }: { statement: string; onClose: () => void }) {
  const link = new URL(href('sql', { q: statement }), location.href).href;
  const { start, result, error } = useAction<string>();
  const copy = async () => {
    await navigator.clipboard.writeText(link);
    return 'Copied';
  };
  if (mayContainSecret(statement)) {
    return (
      <Dialog title="This statement cannot be shared" onClose={onClose}>
        <Notice tone="critical">
          It may contain a secret, and browsers keep links in their history. Copy the text from the editor instead.
        </Notice>
        <footer>
          <button type="button" onClick={onClose}>
            Close
          </button>
        </footer>
      </Dialog>
    );
  }
  return (
    <Dialog title="Share this statement" onClose={onClose}>
      <p>The link contains the statement but not its result. It opens the editor and runs nothing.</p>
      <label class="field">
        <span>Link</span>
        <input readOnly value={link} onFocus={(event) => event.currentTarget.select()} />
      </label>
      {error && (
        <Notice tone="warning">The browser denied access to the clipboard. Copy the link from the field.</Notice>
      )}
      <footer>
        <button type="button" onClick={onClose}>
          Close
        </button>
        <button type="button" class="primary" onClick={() => start(copy)}>
          {result ?? 'Copy link'}
        </button>
      </footer>
    </Dialog>
  );
}
