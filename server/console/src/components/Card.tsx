// A titled section that can show the SQL behind it.

import type { ComponentChildren } from 'preact';
import { useId, useState } from 'preact/hooks';
import { EditorLink } from './EditorLink';

export interface CardProps {
  title: string;
  subtitle?: ComponentChildren;
  /** Controls in the header. */
  tools?: ComponentChildren;
  statements?: string[];
  /** Whether the content is out of date, so that nothing in it may look healthy. */
  isStale?: boolean;
  children: ComponentChildren;
}

export function Card({ title, subtitle, tools, statements = [], isStale, children }: CardProps) {
  const titleId = useId();
  const [showsSql, setShowsSql] = useState(false);
  return (
    <section class={isStale ? 'card stale' : 'card'} aria-labelledby={titleId} tabIndex={-1}>
      <header>
        <h2 id={titleId}>{title}</h2>
        <span class="subtitle">{subtitle}</span>
        {tools}
        {statements.length > 0 && (
          <button type="button" class="quiet wide-only" aria-expanded={showsSql} onClick={() => setShowsSql(!showsSql)}>
            {showsSql ? 'Hide SQL' : 'Show SQL'}
          </button>
        )}
      </header>
      {showsSql &&
        [...new Set(statements)].map((statement, index) => (
          <div class="card-sql" key={index}>
            <pre>{statement}</pre>
            <EditorLink statement={statement} />
          </div>
        ))}
      {children}
    </section>
  );
}
