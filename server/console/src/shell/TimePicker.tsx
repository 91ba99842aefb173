// Selects the time that every page shows, and the range that ends at that time.

import { useRef, useState } from 'preact/hooks';
import { Icon } from '../components/Icon';
import { formatSeconds, formatTime, isUtc, parseLocalInput, timeZoneName, toLocalInput } from '../lib/format';
import { useConnection } from '../state/connection';
import { setParams } from '../state/route';
import { RANGES_S, selectTime, step, stepS } from '../state/selection';
import { useTime } from '../state/time';

const AGES_S = [60, 300, 600, 1800, 3600, 6 * 3600, 86_400];

export function TimePicker({ onToggleUtc }: { onToggleUtc: () => void }) {
  const time = useTime();
  const { nowMs, error } = useConnection();
  const popover = useRef<HTMLFormElement>(null);
  const [custom, setCustom] = useState('');
  const choose = (atMs: number | null) => {
    popover.current?.hidePopover();
    selectTime(atMs !== null && atMs < nowMs() ? atMs : null);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    choose(parseLocalInput(custom));
  };
  const distance = formatSeconds(stepS(time));
  const liveLabel = error ? 'Stale' : 'Live';
  return (
    <div class="time-picker" role="group" aria-label="Time">
      <label>
        <span class="muted">Range</span>
        <select value={time.rangeS} onChange={(event) => setParams({ range: event.currentTarget.value })}>
          {[...new Set([...RANGES_S, time.rangeS])].map((seconds) => (
            <option key={seconds} value={seconds}>
              {formatSeconds(seconds)}
            </option>
          ))}
        </select>
      </label>
      <span class="muted">until</span>
      <div class="joined">
        <button
          type="button"
          aria-label={`Back ${distance}`}
          title={`Back ${distance}`}
          onClick={() => step(time, -1, nowMs())}
        >
          <Icon name="back" />
        </button>
        <button
          type="button"
          class="time-button"
          popovertarget="time-popover"
          onClick={() => setCustom(toLocalInput(time.atMs ?? nowMs()))}
        >
          {time.isPast ? <Icon name="clock" /> : <span class={`dot ${error ? 'critical' : 'good'}`} />}
          <span class="visually-hidden">Choose a time: </span>
          {time.isPast ? formatTime(time.atMs) : liveLabel}
        </button>
        <button
          type="button"
          aria-label={`Forward ${distance}`}
          title={`Forward ${distance}`}
          disabled={!time.isPast}
          onClick={() => step(time, 1, nowMs())}
        >
          <Icon name="forward" />
        </button>
      </div>
      <button
        type="button"
        class="zone"
        aria-pressed={isUtc()}
        title={`Times are in ${timeZoneName()}`}
        onClick={onToggleUtc}
      >
        UTC
      </button>
      <form id="time-popover" popover="auto" ref={popover} onSubmit={submit}>
        <div class="presets">
          <button type="button" onClick={() => choose(null)}>
            Now (live)
          </button>
          {AGES_S.map((seconds) => (
            <button type="button" key={seconds} onClick={() => choose(nowMs() - seconds * 1000)}>
              {formatSeconds(seconds)} ago
            </button>
          ))}
        </div>
        <label class="field">
          <span>Exact time ({timeZoneName()})</span>
          <input
            type="datetime-local"
            step={1}
            required
            max={toLocalInput(nowMs())}
            value={custom}
            onInput={(event) => setCustom(event.currentTarget.value)}
          />
        </label>
        <button type="submit" class="primary">
          Go to this time
        </button>
      </form>
    </div>
  );
}
