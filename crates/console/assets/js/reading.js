// Reading the records of a topic: from a place on, backwards from the newest, or as they come.

import { useEffect, useRef, useState } from '../vendor/hooks.js';
import { stream } from './data.js';

/** How many records are read at a time. */
export const PAGE = 300;
const NOTHING = { rows: [], searched: 0, back: null, more: null, busy: true, error: null, missing: [], unreadable: 0 };

/** Records from a place on, or backwards from the newest. `further` continues where the last search ended. */
export function useRecords(name, { at, p, q }, on) {
  const [state, set] = useState(NOTHING);
  const run = useRef(() => {});
  useEffect(() => {
    if (!on) return undefined;
    let close = () => {};
    let timer = 0;
    const got = { ...NOTHING, rows: [] };
    const draw = () => {
      timer = 0;
      set({ ...got, rows: [...got.rows] });
    };
    const soon = () => {
      timer ||= setTimeout(draw, 40);
    };
    run.current = (after) => {
      if (after && got.busy) return;
      const words = new URLSearchParams({ limit: String(PAGE) });
      for (const [k, v] of Object.entries({ at, p, q, after })) if (v) words.set(k, v);
      const before = got.searched;
      Object.assign(got, { busy: true, more: null, error: null });
      close = stream(`topics/${encodeURIComponent(name)}/records?${words}`, {
        record: (r) => {
          got.rows.push(r);
          soon();
        },
        progress: (s) => {
          got.searched = before + s.searched;
          got.back = s.back_to;
          soon();
        },
        done: (d) => {
          got.more = d.more ?? null;
          got.missing = d.missing ?? [];
          got.unreadable += d.unreadable ?? 0;
        },
        error: (e) => {
          got.error = e.error ?? e;
        },
        end: (error) => {
          got.busy = false;
          got.error = error ?? got.error;
          clearTimeout(timer);
          draw();
        },
      });
    };
    run.current();
    return () => {
      close();
      clearTimeout(timer);
    };
  }, [name, at, p, q, on]);
  return { ...state, further: () => run.current(state.more) };
}

const KEPT = 1000;
/** New records as they come. What came is counted from the offsets, so that nothing is missing without being counted. */
export function useTail(name, { p, q }, on) {
  const [state, set] = useState(null);
  const reading = useRef(false);
  useEffect(() => {
    if (!on) return undefined;
    const got = { rows: [], waits: [], came: 0, skipped: 0, since: 0, lost: null, paused: false, missing: [] };
    const ends = {};
    let close = () => {};
    let timer = 0;
    // The first event comes at once and says that the broker counts from now on.
    const hear = ({ from, to: until, records, left_out: left = {}, missing = [] }) => {
      got.since ||= Date.now();
      got.missing = missing;
      for (const n of Object.keys(until)) {
        const gap = Math.max(0, from[n] - (ends[n] ?? from[n]));
        got.came += until[n] - from[n] + gap;
        got.skipped += gap + (left[n] ?? 0);
        ends[n] = until[n];
      }
      got.lost = null;
      got.paused = reading.current;
      const next = [...records, ...got.waits];
      if (reading.current) {
        got.skipped += Math.max(0, next.length - KEPT);
        got.waits = next.slice(0, KEPT);
      } else {
        got.rows = [...next, ...got.rows].slice(0, KEPT);
        got.waits = [];
      }
      set({ ...got });
    };
    const begin = () => {
      const words = new URLSearchParams();
      if (p) words.set('p', p);
      if (q) words.set('q', q);
      close = stream(`topics/${encodeURIComponent(name)}/tail?${words}`, {
        message: hear,
        end: (error) => {
          got.lost = error ?? { status: 0, says: 'The connection ended' };
          set({ ...got });
          if (got.lost.status === 0 || got.lost.status >= 500) timer = setTimeout(begin, 2000);
        },
      });
    };
    begin();
    set({ ...got });
    return () => {
      close();
      clearTimeout(timer);
      set(null);
    };
  }, [name, p, q, on]);
  return { tail: on ? state : null, reading };
}
