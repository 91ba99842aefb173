// The Configuration page: desired values, differences between nodes, and changes from dry run to rollback.

import { RecentChanges } from '../../panels/RecentChanges';
import type { Route } from '../../state/route';
import { ChangeForm } from './ChangeForm';
import { ChangeProgress } from './ChangeProgress';
import { Changes } from './Changes';
import { Differences } from './Differences';
import { RolloutView } from './RolloutView';
import { ServiceSettings } from './ServiceSettings';

export function ConfigurationPage({ route: { params } }: { route: Route }) {
  const change = /^\d+$/.exec(params.get('change') ?? '')?.[0];
  const nodes = params.get('nodes') ?? '';
  const setting = params.get('key') ?? '';
  return (
    <>
      <ChangeForm key={`${nodes} ${setting}`} initialNodes={nodes} initialSetting={setting} />
      {change && <RolloutView key={`rollout ${change}`} id={change} />}
      {change && <ChangeProgress key={change} id={change} />}
      <Changes />
      <ServiceSettings />
      <div class="columns even">
        <Differences />
        <RecentChanges />
      </div>
    </>
  );
}
