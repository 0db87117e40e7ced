/** Three birds. */
export function Logo({ size = 26 }: { size?: number }) {
  return (
    <svg width={size} height={size} viewBox="0 0 32 32" aria-hidden>
      <rect width="32" height="32" rx="8" fill="var(--accent-fill)" />
      <path d="M11 9l5 3.5L21 9M5 19l5 3.5 4.5-3.5M17.5 19l4.5 3.5 5-3.5" fill="none" stroke="#fff" stroke-width="2.5"
        stroke-linecap="round" stroke-linejoin="round" />
    </svg>
  );
}
