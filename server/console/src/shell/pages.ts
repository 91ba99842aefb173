// The pages, in the order of the navigation.

import type { ComponentType } from 'preact';
import type { IconName } from '../components/Icon';
import { ConfigurationPage } from '../pages/configuration/ConfigurationPage';
import { NodesPage } from '../pages/nodes/NodesPage';
import { OverviewPage } from '../pages/overview/OverviewPage';
import { ReportsPage } from '../pages/reports/ReportsPage';
import { SqlPage } from '../pages/sql/SqlPage';
import { StatementsPage } from '../pages/statements/StatementsPage';
import type { Route } from '../state/route';

export interface Page {
  /** The first segment of the path, and the name of the icon. */
  id: IconName;
  title: string;
  View: ComponentType<{ route: Route }>;
}

export const PAGES: Page[] = [
  { id: 'overview', title: 'Overview', View: OverviewPage },
  { id: 'nodes', title: 'Nodes', View: NodesPage },
  { id: 'statements', title: 'Statements', View: StatementsPage },
  { id: 'configuration', title: 'Configuration', View: ConfigurationPage },
  { id: 'sql', title: 'SQL', View: SqlPage },
  { id: 'reports', title: 'Reports', View: ReportsPage },
];
