// A window on a list of lines. Only those in sight are drawn, so that its length does not matter.

import type { ComponentChildren, RefObject } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { lineAt, rowStarts } from "./layout";
import type { Line } from "./lines";
import { Row, type Columns } from "./row";

/** In pixels, as logs.css has them. */
const rowHeight = 19, padding = 12;

/** So many rows are drawn above and below the window, for quick scrolling. */
const spare = 40;

interface Props {
  lines: readonly Line[];
  columns: Columns;
  wrap: boolean;
  search?: RegExp;
  /** The end stays in sight. Scrolling away from it and back to it tells `onFollow`. */
  following: boolean;
  onFollow: (following: boolean) => void;
  /** If given, each line has a button that calls it. That line then stays where it is, and stands out. */
  onContext?: () => void;
  /** Shown if there are no lines. */
  children: ComponentChildren;
}

export function View({ lines, columns, wrap, search, following, onFollow, onContext, children }: Props) {
  const box = useRef<HTMLDivElement>(null);
  const { rows, characters } = useSize(box);
  const gutter = columns.timeWidth + columns.labelWidth + (onContext ? 3 : 0);
  const room = wrap ? Math.max(8, characters - gutter) : Infinity;
  const starts = useMemo(() => rowStarts(lines, room), [lines, room]);
  const total = starts[lines.length] ?? 0;
  const [topRow, setTopRow] = useState(0);
  const [chosen, setChosen] = useState<Line>();
  // A line, and how far below the window's top it is: that stays so when the list or the wrapping changes.
  const anchor = useRef<{ line?: Line; offset: number }>({ offset: 0 });
  const lastTop = useRef(0);

  const anchorAt = (index: number, scrollTop: number) => {
    anchor.current = { line: lines[index], offset: (starts[index] ?? 0) * rowHeight - scrollTop };
  };
  const moved = (scrollTop: number) => {
    lastTop.current = scrollTop;
    setTopRow(Math.floor(scrollTop / rowHeight));
  };
  useLayoutEffect(() => {
    if (!box.current || !following) return;
    box.current.scrollTop = box.current.scrollHeight;
    anchorAt(lineAt(starts, box.current.scrollTop / rowHeight), box.current.scrollTop);
    moved(box.current.scrollTop);
  });
  useLayoutEffect(() => {
    const { line, offset } = anchor.current;
    if (!box.current || following || !line) return;
    const index = lines.includes(line) ? lines.indexOf(line) : lines.findIndex(({ time }) => time >= line.time);
    box.current.scrollTop = (starts[index] ?? total) * rowHeight - offset;
    moved(box.current.scrollTop);
  }, [lines, starts, total, following]);

  const scrolled = ({ scrollTop, scrollHeight, clientHeight }: HTMLElement) => {
    const by = scrollTop - lastTop.current, atEnd = scrollHeight - scrollTop - clientHeight < 4;
    if (by === 0) return;
    if (following ? by < 0 && !atEnd : by > 0 && atEnd) onFollow(!following);
    anchorAt(lineAt(starts, scrollTop / rowHeight), scrollTop);
    moved(scrollTop);
  };
  const showContext = (index: number) => {
    anchorAt(index, box.current?.scrollTop ?? 0);
    anchor.current.offset = Math.floor(rows / 2) * rowHeight;
    setChosen(lines[index]);
    box.current?.focus();
    onContext?.();
  };

  const top = following ? total - rows : topRow;
  const first = lineAt(starts, top - spare), end = Math.min(lines.length, lineAt(starts, top + rows + spare) + 1);
  const space = { paddingTop: `${(starts[first] ?? 0) * rowHeight}px`, paddingBottom: `${(total - (starts[end] ?? 0)) * rowHeight}px` };
  return (
    <div ref={box} class="log" data-wrap={wrap} role="log" aria-label="Log" aria-live="off" tabIndex={0}
      onScroll={(event) => { scrolled(event.currentTarget); }}>
      <span class="log-ruler" aria-hidden />
      {lines.length === 0 ? <p class="log-nothing">{children}</p> : (
        <div class="log-rows" style={space}>
          {lines.slice(first, end).map((line, i) => (
            <Row key={line.id} line={line} columns={columns} search={search} chosen={!!search && line === chosen}
              onContext={onContext && (() => { showContext(first + i); })} />
          ))}
        </div>
      )}
    </div>
  );
}

/** How many rows and characters fit the box. Its first child is 100 characters wide. */
function useSize(box: RefObject<HTMLElement | null>) {
  const [size, setSize] = useState({ rows: 50, characters: 100 });
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const observer = new ResizeObserver(() => {
      const character = (element.firstElementChild?.getBoundingClientRect().width ?? 0) / 100;
      if (character === 0) return; // it is hidden
      const characters = Math.floor((element.clientWidth - 2 * padding) / character);
      setSize({ rows: Math.ceil(element.clientHeight / rowHeight), characters });
    });
    observer.observe(element);
    return () => { observer.disconnect(); };
  }, [box]);
  return size;
}
