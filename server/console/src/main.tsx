// The entry point of app.js and app.css.

import { render } from 'preact';
import { App } from './shell/App';
import { watchSession } from './state/session';
import './styles/theme.css';
import './styles/controls.css';
import './styles/shell.css';
import './styles/panel.css';
import './styles/pages.css';
import './styles/incident.css';
import './styles/narrow.css';

watchSession();
render(<App />, document.body);
