// The pages, in the order of the navigation.

import type { ComponentType } from 'preact';
import type { IconName } from '../components/Icon';
import { ConfigurationPage } from '../pages/configuration/ConfigurationPage';
import { IncidentPage } from '../pages/incident/IncidentPage';
import { NodesPage } from '../pages/nodes/NodesPage';
import { OverviewPage } from '../pages/overview/OverviewPage';
import { ReportsPage } from '../pages/reports/ReportsPage';
import { RulesPage } from '../pages/rules/RulesPage';
import { SqlPage } from '../pages/sql/SqlPage';
import { StatementsPage } from '../pages/statements/StatementsPage';
import { TablesPage } from '../pages/tables/TablesPage';
import type { Route } from '../state/route';

export interface Page {
  /** The first segment of the path, and the name of the icon. */
  id: IconName;
  title: string;
  /** The title of a subpage, if its path is no readable name. */
  itemTitle?: string;
  View: ComponentType<{ route: Route }>;
}

export const PAGES: Page[] = [
  { id: 'overview', title: 'Overview', View: OverviewPage },
  { id: 'nodes', title: 'Nodes', View: NodesPage },
  { id: 'tables', title: 'Tables', View: TablesPage },
  { id: 'statements', title: 'Statements', itemTitle: 'Statement', View: StatementsPage },
  { id: 'configuration', title: 'Configuration', View: ConfigurationPage },
  { id: 'sql', title: 'SQL', View: SqlPage },
  { id: 'reports', title: 'Reports', View: ReportsPage },
  { id: 'incident', title: 'Incidents', View: IncidentPage },
  { id: 'rules', title: 'Rules', View: RulesPage },
];
