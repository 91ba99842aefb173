// The SQL page. A link fills the editor; only the user runs a statement.

import { useContext, useLayoutEffect, useState } from 'preact/hooks';
import { query, type Answer } from '../../api/query';
import { Card } from '../../components/Card';
import { ConfirmContext } from '../../components/Confirm';
import { ActionSelect } from '../../components/inputs';
import { Empty, Loading, Notice } from '../../components/messages';
import { isReadOnly } from '../../sql/classify';
import { editorEvents, editorState } from '../../state/editor';
import { takeParam } from '../../state/route';
import { useTime } from '../../state/time';
import { useAction } from '../../state/useAction';
import { Editor } from './Editor';
import { examples } from './examples';
import { ResultCard, type Outcome } from './ResultCard';
import { ShareDialog } from './ShareDialog';
import { admit } from './transaction';
import { CHANGE_TIMEOUT_MS, refuseLongWait } from './wait';

export function SqlPage() {
  const time = useTime();
  const confirm = useContext(ConfirmContext);
  const choices = examples(time);
  const [text, setText] = useState(editorState.draft ?? Object.values(choices)[0] ?? '');
  const [linked, setLinked] = useState<string>();
  const [isSharing, setSharing] = useState(false);
  const { start, reset, isRunning, result, error } = useAction<Outcome>();

  // The editor starts with the draft, so that Undo brings it back after a link has replaced it.
  useLayoutEffect(() => {
    const open = () => {
      const statement = editorState.opened ?? takeParam('q');
      editorState.opened = undefined;
      if (statement === null) return;
      setText(statement);
      setLinked(statement);
    };
    open();
    const abort = new AbortController();
    addEventListener('hashchange', open, { signal: abort.signal });
    editorEvents.addEventListener('open', open, { signal: abort.signal });
    return () => abort.abort();
  }, []);
  useLayoutEffect(() => {
    editorState.draft = text;
  }, [text]);

  const fail = (cause: Error) => start(() => Promise.reject(cause));
  const run = (statement: string) => {
    if (!statement.trim()) return;
    const outcome = (answer: Answer) => ({ statement, answer, receivedAtMs: Date.now() });
    const refusal = admit(statement) ?? refuseLongWait(statement);
    if (refusal) {
      fail(new Error(refusal));
    } else if (isReadOnly(statement)) {
      start((signal) => query(statement, { signal }).then(outcome));
    } else if (time.isPast) {
      fail(new Error('Only queries can run while you view the past. Return to live first.'));
    } else {
      confirm({
        title: 'Run this statement?',
        body: 'It is not a query, so it may change the cluster or its nodes. It commits at once.',
        statement,
        timeoutMs: CHANGE_TIMEOUT_MS,
        verb: 'Run statement',
        isDestructive: true,
        done: 'The statement succeeded.',
        onDone: (answer) => start(() => Promise.resolve(outcome(answer))),
        onFailure: fail,
      });
    }
  };

  return (
    <>
      <Card
        title="Editor"
        tools={
          <ActionSelect
            label="Examples"
            prompt="Examples"
            verb="Open"
            options={Object.keys(choices)}
            onChoose={(name) => setText(choices[name] ?? text)}
          />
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
        <ResultCard key={result.receivedAtMs} outcome={result} />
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
