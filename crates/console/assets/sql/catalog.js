// The tables, columns and functions that the user may query. Each request starts a worker on the broker, and
// `DESCRIBE` reads a sample of the topic, so a statement runs only when its rows are needed, and only once.

import { useEffect, useMemo, useState } from '../vendor/hooks.js';
import { Outcome } from '../js/results.js';
import { read } from '../js/script.js';
import { quoted } from './words.js';

/** Only columns have a type. @typedef {import('../js/results.js').Column} Entry */
/** @typedef {{phase: 'loading' | 'loaded' | 'failed', entries: Entry[], error?: string}} Listing */
/**
 * @typedef {object} Catalog
 * @property {(statement: string) => Listing} get
 * @property {(statement: string) => void} need Runs the statement unless it has run before.
 * @property {(statement: string) => void} retry
 * @property {() => void} refresh Replaces the catalog by an empty one.
 */

export const TABLES = 'SHOW TABLES';
export const FUNCTIONS = 'SHOW FUNCTIONS';
/** @param {string} table */
export const describe = (table) => `DESCRIBE ${quoted(table)}`;

/** @type {Listing} */
const LOADING = { phase: 'loading', entries: [] };

/** Keeps all rows, because a cluster may have more topics than a result keeps. */
class Entries extends Outcome {
  /** @type {Entry[]} */
  entries = [];

  /** @param {string} line */
  read(line) {
    if (!line.startsWith('{"insert":')) return super.read(line);
    const [name, type = ''] = JSON.parse(line).insert;
    this.entries.push({ name, type });
  }
}

/** The catalog ends with the page, so the next user does not see its names. @returns {Catalog} */
export function useCatalog() {
  const [stop, setStop] = useState(() => new AbortController());
  const [, redraw] = useState(null);
  useEffect(() => () => stop.abort(), [stop]);
  return useMemo(() => {
    /** @type {Map<string, Listing>} */
    const listings = new Map();
    /** @param {string} statement */
    const load = async (statement) => {
      listings.set(statement, LOADING);
      redraw({});
      listings.set(statement, await list(statement, stop.signal));
      redraw({});
    };
    /** @type {Catalog} */
    const catalog = {
      get: (statement) => listings.get(statement) ?? LOADING,
      need: (statement) => {
        if (!listings.has(statement)) load(statement);
      },
      retry: load,
      refresh: () => setStop(new AbortController()),
    };
    return catalog;
  }, [stop]);
}

/** @param {string} statement @param {AbortSignal} signal @returns {Promise<Listing>} */
async function list(statement, signal) {
  const outcome = new Entries(statement, false);
  await read(outcome, signal, () => {}).catch((error) => (outcome.error = error));
  if (outcome.error) return { phase: 'failed', entries: [], error: outcome.error.message };
  return { phase: 'loaded', entries: outcome.entries };
}
