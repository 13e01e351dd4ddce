// Runs a SQL script on the node, and reads its response as it arrives.

import { useEffect, useRef, useState } from '../vendor/hooks.js';
import { login } from './data.js';
import { Outcome } from './results.js';

const ADDRESS = '/ui/api/sql';
const DRAW_EVERY = 100;
const LOST = 'The connection to the broker is lost';

/** Why a script was not started. The body is a line of the protocol, an error of the console, or text.
 * @param {Response} response @returns {Promise<string>} */
async function refusal(response) {
  const text = (await response.text()).trim();
  const fallback = `The broker responded with status ${response.status}`;
  try {
    const said = JSON.parse(text);
    if (response.status === 401 && said.login) login.value = true;
    return said.error.message ?? said.error.says ?? fallback;
  } catch {
    return text && response.headers.get('Content-Type')?.startsWith('text/plain') ? text.slice(0, 500) : fallback;
  }
}

/** Passes the lines of the response to `outcome`, and calls `changed` after each part.
 * @param {Outcome} outcome @param {AbortSignal} signal @param {() => void} changed */
export async function read(outcome, signal, changed) {
  const request = { method: 'POST', headers: { 'Ottla-Console': '1' }, body: outcome.script, signal };
  const response = await fetch(`${ADDRESS}${outcome.follow ? '?follow' : ''}`, request).catch(() => {
    throw new Error('The broker does not respond');
  });
  if (!response.ok) throw new Error(await refusal(response));
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let line = '';
  for (;;) {
    const { value, done } = await reader.read().catch(() => {
      throw new Error(LOST);
    });
    if (done) break;
    // Each line is decoded by itself, because a kept slice of a longer string would keep all of that in memory.
    let from = 0;
    for (let end = value.indexOf(10); end >= 0; from = end + 1, end = value.indexOf(10, from)) {
      outcome.read(line + decoder.decode(value.subarray(from, end)));
      line = '';
    }
    line += decoder.decode(value.subarray(from), { stream: true });
    changed();
  }
  if (!outcome.error && (line || outcome.results.at(-1)?.isDone === false)) throw new Error(LOST);
}

/** @typedef {{outcome: Outcome, phase: 'running' | 'ended' | 'cancelled', seconds: number}} Run */

/** The last script that was started. Another one, or leaving the page, cancels it.
 * @returns {{run: Run | null, start: (script: string, follow: boolean) => void, cancel: () => void}} */
export function useScript() {
  const [run, set] = useState(null);
  const latest = useRef(null);
  const cancel = () => latest.current?.abort();
  useEffect(() => cancel, []);
  /** @param {string} script @param {boolean} follow */
  const start = async (script, follow) => {
    cancel();
    const stop = new AbortController();
    latest.current = stop;
    const outcome = new Outcome(script, follow);
    const began = performance.now();
    let timer = 0;
    /** @param {Run['phase']} phase */
    const draw = (phase) => {
      clearTimeout(timer);
      timer = 0;
      outcome.publish();
      if (latest.current === stop) set({ outcome, phase, seconds: (performance.now() - began) / 1000 });
    };
    draw('running');
    try {
      await read(outcome, stop.signal, () => {
        timer ||= window.setTimeout(() => draw('running'), DRAW_EVERY);
      });
    } catch (error) {
      if (!stop.signal.aborted) outcome.error = { message: error.message };
    }
    draw(stop.signal.aborted ? 'cancelled' : 'ended');
    stop.abort();
  };
  return { run, start, cancel };
}
