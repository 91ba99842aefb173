// The SQL editor. CodeMirror runs in a shadow root, where it styles itself without the inline styles that the CSP forbids.

import { acceptCompletion, autocompletion, type CompletionContext } from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { MySQL, sql as sqlLanguage } from '@codemirror/lang-sql';
import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { Compartment } from '@codemirror/state';
import { EditorView, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { groupBy } from '../../lib/group';
import { sql } from '../../sql/template';
import { useQuery } from '../../state/useQuery';

const COLUMNS_MAX = 50_000;

const THEME = EditorView.theme({
  '&': { fontSize: '13px' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', fontVariantLigatures: 'none', lineHeight: '1.6', maxHeight: '45vh' },
  '.cm-content, .cm-gutter': { minHeight: '150px' },
  '.cm-content': { caretColor: 'var(--text)', padding: '10px 0' },
  '.cm-gutters': { background: 'var(--subtle)', color: 'var(--muted)', border: 'none', padding: '0 4px' },
  '.cm-tooltip': { background: 'var(--surface)', border: '1px solid var(--border)' },
  '.cm-tooltip-autocomplete ul li[aria-selected]': { background: 'var(--primary)', color: '#fff' },
});

const HIGHLIGHTS = HighlightStyle.define([
  { tag: [tags.keyword, tags.null, tags.bool], color: 'var(--link)' },
  { tag: tags.string, color: 'var(--good)' },
  { tag: tags.number, color: 'var(--warning)' },
  { tag: tags.comment, color: 'var(--muted)', fontStyle: 'italic' },
]);

/** When Chromium replaces highlighted text itself, it adds an inline style and reports a CSP violation. */
const REPLACE_SELECTION = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, editor) {
    if (inputType !== 'insertText' || data === null || editor.state.selection.main.empty) return false;
    editor.dispatch(editor.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
    return true;
  },
});

const language = new Compartment();

interface SchemaColumn {
  table_name: string;
  column_name: string;
}

function completion(columns: SchemaColumn[]) {
  const tables = [...groupBy(columns, (row) => row.table_name)];
  const schema = Object.fromEntries(tables.map(([table, own]) => [table, own.map((row) => row.column_name)]));
  // CodeMirror completes columns only after a qualifier. This adds those of every table that the statement names.
  const unqualified = (context: CompletionContext) => {
    const word = context.matchBefore(/[\w.]+/);
    if (!word || word.text.includes('.')) return null;
    const words = new Set(
      context.state.doc
        .toString()
        .toLowerCase()
        .replaceAll('`', '')
        .split(/[^\w.]+/),
    );
    const labels = new Set(
      tables.flatMap(([table, own]) => (words.has(table) ? own.map((row) => row.column_name) : [])),
    );
    return { from: word.from, options: [...labels].map((label) => ({ label, type: 'property', boost: 1 })) };
  };
  return [
    sqlLanguage({ dialect: MySQL, schema, upperCaseKeywords: true }),
    MySQL.language.data.of({ autocomplete: unqualified }),
  ];
}

interface Props {
  text: string;
  onChange: (text: string) => void;
  onRun: (text: string) => void;
}

export function Editor(props: Props) {
  const host = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>();
  const latest = useRef(props);
  latest.current = props;
  // A new `text` is not an edit by the user.
  const isFollowing = useRef(false);
  const { answer } = useQuery<SchemaColumn>(
    sql`
SELECT IF(table_schema = 'unum', table_name, CONCAT(table_schema, '.', table_name)) AS table_name, column_name AS column_name
FROM information_schema.columns LIMIT ${COLUMNS_MAX}`,
    { once: true },
  );

  useLayoutEffect(() => {
    if (!host.current) return;
    const root = host.current.attachShadow({ mode: 'open' });
    const run = (editor: EditorView) => {
      latest.current.onRun(editor.state.doc.toString());
      return true;
    };
    const editor = new EditorView({
      root,
      parent: root,
      doc: latest.current.text,
      extensions: [
        keymap.of([
          { key: 'Mod-Enter', run },
          { key: 'Tab', run: acceptCompletion },
          ...defaultKeymap,
          ...historyKeymap,
        ]),
        history(),
        lineNumbers(),
        autocompletion({ icons: false }),
        language.of(completion([])),
        syntaxHighlighting(HIGHLIGHTS),
        THEME,
        REPLACE_SELECTION,
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ 'aria-label': 'SQL statement', tabindex: '0' }),
        EditorView.updateListener.of((update) => {
          if (update.docChanged && !isFollowing.current) latest.current.onChange(update.state.doc.toString());
        }),
      ],
    });
    view.current = editor;
    return () => editor.destroy();
  }, []);

  useLayoutEffect(() => {
    const editor = view.current;
    if (editor && editor.state.doc.toString() !== props.text) {
      isFollowing.current = true;
      editor.dispatch({ changes: { from: 0, to: editor.state.doc.length, insert: props.text } });
      isFollowing.current = false;
    }
  }, [props.text]);

  useEffect(() => {
    if (answer) view.current?.dispatch({ effects: language.reconfigure(completion(answer.rows)) });
  }, [answer]);

  return <div class="editor" ref={host} />;
}
