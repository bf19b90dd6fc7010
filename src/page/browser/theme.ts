import { useEffect, useMemo, useState } from 'preact/hooks';

const prefersDark = matchMedia('(prefers-color-scheme: dark)');
export const prefersStill = matchMedia('(prefers-reduced-motion: reduce)');

/** Activates a theme, and returns its colours for canvases. */
function activate(isDark: boolean) {
  document.documentElement.dataset['theme'] = isDark ? 'dark' : 'light';
  const style = getComputedStyle(document.documentElement);
  const read = (name: string) => style.getPropertyValue(`--${name}`);
  return {
    isDark,
    font: `12px ${read('sans')}`,
    ink: read('ink'),
    muted: read('muted'),
    faint: read('faint'),
    line: read('line'),
    agree: read('agree'),
    soft: read('soft'),
  };
}

export type Theme = ReturnType<typeof activate>;

/** Follows the system until the returned function switches the theme. */
export function useTheme(): readonly [Theme, toggle: () => void] {
  // Chromium can drop the event of a change that a read has already seen, so only the first render reads.
  const [isDark, setDark] = useState(() => prefersDark.matches);
  useEffect(() => prefersDark.addEventListener('change', ({ matches }) => setDark(matches)), []);
  return [useMemo(() => activate(isDark), [isDark]), () => setDark(!isDark)];
}
