import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import "./screen.css";

/** A dark box, for a log or a terminal, that reaches down to the window's edge. It may begin with a `.screen-bar`. */
export function Screen({ children }: { children: ComponentChildren }) {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const measure = () => { element.style.setProperty("--above", `${element.getBoundingClientRect().top + scrollY}px`); };
    measure();
    // What is above it comes and goes. The next frame is waited for, as an observer must not resize what it observes.
    const observer = new ResizeObserver(() => requestAnimationFrame(measure));
    for (const outer of [document.body, element.parentElement]) if (outer) observer.observe(outer);
    return () => { observer.disconnect(); };
  }, []);
  return <div ref={box} class="screen">{children}</div>;
}
