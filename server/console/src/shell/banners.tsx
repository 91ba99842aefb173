// Banners that say when the page does not show current data.

import { Icon } from '../components/Icon';
import { formatSeconds, formatTime, parseTime } from '../lib/format';
import { useConnection } from '../state/connection';
import { selectTime } from '../state/selection';
import { useTime } from '../state/time';

/** A sample that precedes the selected time by more than this is pointed out. */
const SAMPLE_AGE_S_MAX = 120;

export function StaleBanner({ replica }: { replica: number }) {
  const { error, lastContactMs } = useConnection();
  if (!error) return null;
  return (
    <div class="banner critical" role="alert">
      <Icon name="warning" />
      <span>
        <b>{lastContactMs ? `Data is stale since ${formatTime(lastContactMs)}.` : 'No current data.'}</b> Retrying
        replica {replica}; you can also open the console on another replica. Cause: {error.message}
      </span>
    </div>
  );
}

export function PaceBanner() {
  const { error, pace } = useConnection();
  const { atMs } = useTime();
  if (error || pace <= 1 || atMs !== null) return null;
  return (
    <div class="banner warning" role="status">
      <Icon name="warning" />
      <span>
        <b>The cluster is overloaded.</b> Nodes may wait {pace} times as long between pushes, so rows are older and
        crashes are noticed later.
      </span>
    </div>
  );
}

export function PastBanner() {
  const { atMs, samples } = useTime();
  if (atMs === null) return null;
  const ageS = samples ? (atMs - parseTime(samples.lastAt)) / 1000 : 0;
  return (
    <div class="banner info" role="status">
      <Icon name="clock" />
      <span>
        <b>Viewing the past: {formatTime(atMs)}.</b>{' '}
        {samples && `Tables show sample ${samples.lastId}, taken at ${formatTime(samples.lastAt)}`}
        {samples && (ageS > SAMPLE_AGE_S_MAX ? `, ${formatSeconds(ageS)} earlier. ` : '. ')}
        Changes are disabled.
      </span>
      <button type="button" class="small" onClick={() => selectTime(null)}>
        Return to live
      </button>
    </div>
  );
}
