// Keyboard shortcuts. They are inactive in inputs and dialogs.

import { useEffect } from 'preact/hooks';
import { Dialog } from '../components/Dialog';
import type { Connection } from '../state/connection';
import { href } from '../state/route';
import { selectTime, step, type TimeSelection } from '../state/selection';
import { PAGES } from './pages';

const DESCRIPTIONS = {
  [`1 – ${PAGES.length}`]: 'Open a page',
  '[': 'Step back in time',
  ']': 'Step forward in time',
  L: 'Return to live data',
  '/': "Focus the page's filter",
  'Ctrl+Enter': 'Run the statement in the SQL editor',
  'Ctrl+Space': 'Complete a name in the SQL editor',
};

export function useShortcuts(time: TimeSelection, connection: Connection): void {
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      const isTyping =
        event.target instanceof Element && event.target.closest('input, textarea, select, dialog, .editor');
      if (isTyping || event.ctrlKey || event.metaKey || (event.altKey && !'[]'.includes(event.key))) return;
      const page = PAGES[Number(event.key) - 1];
      if (page) location.hash = href(page.id);
      else if (event.key === '[') step(time, -1, connection.nowMs());
      else if (event.key === ']') step(time, 1, connection.nowMs());
      else if (event.key.toLowerCase() === 'l') selectTime(null);
      else if (event.key === '/') document.querySelector<HTMLElement>('input[type=search]')?.focus();
      else return;
      event.preventDefault();
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, [time, connection]);
}

export function ShortcutsDialog({ onClose }: { onClose: () => void }) {
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose}>
      <dl class="shortcuts">
        {Object.entries(DESCRIPTIONS).map(([keys, description]) => (
          <div key={keys}>
            <dt>
              <kbd>{keys}</kbd>
            </dt>
            <dd>{description}</dd>
          </div>
        ))}
      </dl>
      <footer>
        <button type="button" onClick={onClose}>
          Close
        </button>
      </footer>
    </Dialog>
  );
}
