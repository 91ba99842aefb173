// The Overview page: what is wrong, and what changed.

import { Findings, LinkedFinding } from '../../panels/Findings';
import { NodeLoadChart } from '../../panels/LoadChart';
import { RecentChanges } from '../../panels/RecentChanges';
import type { Route } from '../../state/route';
import { HeatMap } from './HeatMap';
import { Replicas } from './Replicas';

export function OverviewPage({ route }: { route: Route }) {
  const finding = route.params.get('finding');
  return (
    <>
      {finding !== null && <LinkedFinding id={finding} />}
      <Findings />
      <div class="columns">
        <div>
          <HeatMap />
          <Replicas />
        </div>
        <div>
          <RecentChanges />
          <NodeLoadChart />
        </div>
      </div>
    </>
  );
}
