// The warnings about a page's data, each once.

import { Icon } from '../components/Icon';
import { localizeTimes, plural } from '../lib/format';
import type { Note } from '../lib/warnings';
import { href } from '../state/route';

export function Notes({ notes }: { notes: Note[] }) {
  if (notes.length === 0) return null;
  return (
    <>
      <button type="button" class="quiet notes" popovertarget="notes">
        <Icon name="info" />
        {plural(notes.length, 'data note')}
      </button>
      <ul id="notes" popover="auto" aria-label="Data notes" tabIndex={0}>
        {notes.map(({ node, text }) => (
          <li key={text}>
            {localizeTimes(text)} {node && <a href={href(`nodes/${node}`, { tab: 'host' })}>Check this node</a>}
          </li>
        ))}
      </ul>
    </>
  );
}
