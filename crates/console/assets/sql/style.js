// Loads the style sheet of the SQL page together with its code.

import { signal } from '../vendor/signals.js';

/** True once the style sheet has loaded or failed to load. */
export const isStyleSettled = signal(false);

const link = document.createElement('link');
link.rel = 'stylesheet';
link.href = new URL('style.css', import.meta.url).href;
link.onload = link.onerror = () => (isStyleSettled.value = true);
document.head.append(link);
