// Posts each click to a topic. With `?robot` in its address, the page clicks by itself.
/* global document, location */

/** @typedef {{id: string, visitor: string, page: string}} View */

const ingest = await (await fetch("ingest-url")).text();
const visitor = (sessionStorage.visitor ??= crypto.randomUUID());
const buttons = [...document.querySelectorAll("button")];
const status = document.querySelector("output");
let unsent = 0;

/**
 * Repeats the request until the broker has acknowledged the record.
 * @param {View} view
 * @returns {Promise<void>}
 */
async function track(view) {
  status.value = String(++unsent);
  const post = () => fetch(ingest, { method: "POST", body: JSON.stringify(view) });
  while (!(await post().catch(() => null))?.ok) {
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  status.value = String(--unsent);
}

for (const button of buttons) {
  button.onclick = () => track({ id: crypto.randomUUID(), visitor, page: button.value });
}
if (location.search === "?robot") {
  setInterval(() => buttons[Math.floor(Math.random() * buttons.length)].click(), 400);
}
