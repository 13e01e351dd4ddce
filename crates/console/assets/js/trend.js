// What the lag of the last minutes says about a group, in words.

import { duration } from './format.js';

/** @param {{trend: string | null, stands?: number, done_s?: number | null, members: number}} g
 * @returns {[string, string]} its class and its words */
export function trend(g) {
  if (g.trend === 'stands')
    return ['warn', g.stands ? `stalled in ${g.stands} ${g.stands === 1 ? 'partition' : 'partitions'}` : 'stalled'];
  if (g.trend === 'behind') return ['warn', 'falling behind'];
  if (g.trend === 'catches_up') return ['', g.done_s ? `catching up, done in ${duration(g.done_s)}` : 'catching up'];
  if (g.members === 0) return ['soft', 'no members'];
  return ['soft', g.trend === 'steady' ? 'steady' : g.trend === 'keeps_up' ? 'keeping up' : '–'];
}
export const needsSomebody = (g) => g.trend === 'stands' || g.trend === 'behind';
