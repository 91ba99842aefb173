// The entry point of vendor.js and vendor.css: every library export that the application imports.

import 'uplot/dist/uPlot.min.css';

export { createContext, render } from 'preact';
export {
  useContext,
  useEffect,
  useErrorBoundary,
  useId,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from 'preact/hooks';
export { Fragment, jsx, jsxs } from 'preact/jsx-runtime';
export { default } from 'uplot';
export { acceptCompletion, autocompletion } from '@codemirror/autocomplete';
export { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
export { MySQL, sql } from '@codemirror/lang-sql';
export { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
export { Compartment } from '@codemirror/state';
export { EditorView, keymap, lineNumbers } from '@codemirror/view';
export { tags } from '@lezer/highlight';
