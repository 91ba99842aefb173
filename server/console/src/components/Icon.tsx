// Decorative line icons on a 24 × 24 grid.

const PATHS = {
  overview: 'M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z',
  nodes: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01',
  tables: 'M4 5h16v14H4zM4 10h16M4 14.5h16M10 10v9',
  statements: 'M3 12h4l3-8 4 16 3-8h4',
  configuration: 'M4 7h9M17 7h3M4 17h3M11 17h9M15 4v6M9 14v6',
  sql: 'M5 7l5 5-5 5M13 18h6',
  reports: 'M6 3h8l4 4v14H6zM9 12h6M9 16h6',
  incident: 'M13 3L5 14h6l-1 7 9-11h-6z',
  rules: 'M6 17v-6a6 6 0 0112 0v6M4 17h16M10 21h4',
  info: 'M12 3a9 9 0 100 18 9 9 0 000-18zM12 11v5M12 8h.01',
  clock: 'M12 3a9 9 0 100 18 9 9 0 000-18zM12 8v4l3 2',
  back: 'M14 6l-6 6 6 6',
  forward: 'M10 6l6 6-6 6',
  warning: 'M12 4l9 16H3zM12 10v4M12 17h.01',
  check: 'M5 13l4 4L19 7',
  lock: 'M6 11h12v9H6zM9 11V8a3 3 0 016 0v3',
  theme: 'M20 14A8 8 0 1110 4a7 7 0 0010 10z',
  keyboard: 'M3 6h18v12H3zM7 10h.01M12 10h.01M17 10h.01M8 14h8',
  logout: 'M10 4H5v16h5M15 8l4 4-4 4M19 12H9',
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
