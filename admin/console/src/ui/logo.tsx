/** A rook. */
export function Logo({ size = 26 }: { size?: number }) {
  return (
    <svg width={size} height={size} viewBox="0 0 32 32" aria-hidden>
      <rect width="32" height="32" rx="8" fill="var(--accent-fill)" />
      <path d="M9 7h3.4v3h1.9V7h3.4v3h1.9V7H23v6l-2.5 2v5l2.5 2v3H9v-3l2.5-2v-5L9 13z" fill="#fff" />
    </svg>
  );
}
