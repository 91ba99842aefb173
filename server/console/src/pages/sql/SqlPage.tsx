// The SQL page. A link fills the editor; only the user runs a statement.

import { useContext, useEffect, useState } from 'preact/hooks';
import { query, type Answer } from '../../api/query';
import { Card } from '../../components/Card';
import { ConfirmContext } from '../../components/Confirm';
import { Empty, Loading, Notice } from '../../components/messages';
import { isReadOnly } from '../../sql/classify';
import type { Route } from '../../state/route';
import { useTime } from '../../state/time';
import { useAction } from '../../state/useAction';
import { Editor } from './Editor';
import { examples } from './examples';
import { ResultCard, type Outcome } from './ResultCard';
import { ShareDialog } from './ShareDialog';

/** Survives a visit to another page. It is not stored, because statements can contain passwords. */
let draft: string | undefined;

export function SqlPage({ route }: { route: Route }) {
  const time = useTime();
  const confirm = useContext(ConfirmContext);
  const linked = route.params.get('q');
  const choices = examples(time);
  const [text, setText] = useState(linked ?? draft ?? Object.values(choices)[0] ?? '');
  const [isSharing, setSharing] = useState(false);
  const { start, reset, isRunning, result, error } = useAction<Outcome>();
  useEffect(() => {
    if (linked !== null) setText(linked);
  }, [linked]);
  useEffect(() => {
    draft = text;
  }, [text]);

  const run = (statement: string) => {
    if (!statement.trim()) return;
    const outcome = (answer: Answer) => ({ statement, answer, receivedAtMs: Date.now() });
    if (isReadOnly(statement)) {
      start((signal) => query(statement, { signal }).then(outcome));
    } else if (time.isPast) {
      start(() => Promise.reject(new Error('Only queries can run while you view the past. Return to live first.')));
    } else {
      confirm({
        title: 'Run this statement?',
        body: 'It is not a query, so it may change the cluster or its nodes.',
        statement,
        verb: 'Run statement',
        isDestructive: true,
        done: 'The statement succeeded.',
        onDone: (answer) => start(() => Promise.resolve(outcome(answer))),
      });
    }
  };

  return (
    <>
      <Card
        title="Editor"
        tools={
          <select
            aria-label="Examples"
            value=""
            onChange={(event) => setText(choices[event.currentTarget.value] ?? text)}
          >
            <option value="">Examples</option>
            {Object.keys(choices).map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        }
      >
        {time.isPast && (
          <Notice tone="neutral">
            Statements run as written, so the time picker does not move them.{' '}
            {time.samples && (
              <>
                To read the selected time, add <code>AS OF SAMPLE {time.samples.lastId}</code> after each table.
              </>
            )}
          </Notice>
        )}
        <Editor text={text} onChange={setText} onRun={run} />
        <div class="card-actions">
          <span>
            {text === linked
              ? 'This statement came from a link. Review it before you run it.'
              : 'Ctrl+Enter runs the statement. Ctrl+Space completes names.'}
          </span>
          <button type="button" onClick={() => setSharing(true)}>
            Share
          </button>
          <button
            type="button"
            class="primary"
            disabled={!isRunning && !text.trim()}
            onClick={isRunning ? reset : () => run(text)}
          >
            {isRunning ? 'Cancel' : 'Run'}
          </button>
        </div>
      </Card>
      {result ? (
        <ResultCard outcome={result} />
      ) : (
        <Card title="Result">
          {isRunning && <Loading>Running…</Loading>}
          {error && <Notice tone="critical">{error.message}</Notice>}
          {!isRunning && !error && <Empty>Run a statement to see its result.</Empty>}
        </Card>
      )}
      {isSharing && <ShareDialog statement={text} onClose={() => setSharing(false)} />}
    </>
  );
}
