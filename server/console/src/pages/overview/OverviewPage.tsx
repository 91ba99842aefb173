// The Overview page: what is wrong, and what changed.

import { Findings } from '../../panels/Findings';
import { LoadChart } from '../../panels/HistoryChart';
import { RecentChanges } from '../../panels/RecentChanges';
import { HeatMap } from './HeatMap';
import { Replicas } from './Replicas';

export function OverviewPage() {
  return (
    <>
      <Findings />
      <div class="columns">
        <div>
          <HeatMap />
          <Replicas />
        </div>
        <div>
          <RecentChanges />
          <LoadChart by="node" />
        </div>
      </div>
    </>
  );
}
