// A chart over time. The legend is ours, so that it gives the same figures without a pointer.

import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import { formatNumber, formatTime, shorten, timeZoneName } from '../lib/format';
import { ThemeContext } from '../state/theme';
import { Markers } from './Markers';
import { createPlot, heightPx, plotData, seriesColor, totals, type Area, type PlotProps } from './plot';

const NAME_CHARS_SHOWN = 72;

export function TimeChart(props: PlotProps & { label: string }) {
  const { label, data, format = formatNumber, isStacked, limit, inexact } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const latest = useRef(props);
  latest.current = props;
  const [hovered, setHovered] = useState<number | null>(null);
  const [area, setArea] = useState<Area>();
  const theme = useContext(ThemeContext);
  const zone = timeZoneName();

  useLayoutEffect(() => {
    const element = container.current;
    if (!element) return;
    const created = createPlot(element, () => latest.current, setHovered, setArea);
    plot.current = created;
    const resize = () => created.setSize({ width: element.clientWidth, height: heightPx(latest.current) });
    const observer = new ResizeObserver(resize);
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [theme, zone, data.series.length]);

  useLayoutEffect(() => plot.current?.setData(plotData(latest.current)), [theme, zone, data, limit?.value]);

  const figure = (values: (number | null | undefined)[]) => {
    if (hovered !== null) return values[hovered] ?? null;
    return values.reduce<number | null>((peak, value) => (value == null ? peak : Math.max(peak ?? value, value)), null);
  };
  // The highest value is uncertain if any value is.
  const sign = (inexactAt: number[] = []) =>
    inexact && inexactAt.some((at) => hovered === null || at === hovered) ? `${inexact.sign} ` : '';
  return (
    <figure class="chart">
      <div class="plot-frame">
        <div class="plot" ref={container} role="img" aria-label={`Chart: ${label}`} />
        {area && <Markers area={area} />}
      </div>
      <figcaption>
        <span class="muted">{hovered === null ? 'Highest' : formatTime(data.timesMs[hovered] ?? null)}</span>
        {isStacked && data.series.length > 1 && (
          <span class="legend" title="Total">
            Total <b>{format(figure(totals(data)))}</b>
          </span>
        )}
        {data.series.map(({ name, values, inexactAt, link }, index) => (
          <span key={name} class="legend" title={name}>
            <i style={{ background: seriesColor(data, index) }} />
            <bdi>{link ? <a href={link}>{shorten(name, NAME_CHARS_SHOWN)}</a> : shorten(name, NAME_CHARS_SHOWN)}</bdi>
            <b>{sign(inexactAt) + format(figure(values))}</b>
          </span>
        ))}
        {inexact && data.series.some(({ inexactAt }) => inexactAt) && (
          <span class="legend muted">
            <i class="ring" />
            {inexact.name}
          </span>
        )}
        {limit && (
          <span class="legend" title={limit.name}>
            <i class="limit" />
            {limit.name} <b>{format(limit.value)}</b>
          </span>
        )}
      </figcaption>
    </figure>
  );
}
