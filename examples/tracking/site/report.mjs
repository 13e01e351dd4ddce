// Shows the rows of the table `traffic` as they arrive, the newest first.
/* global document, EventSource */

const table = document.querySelector("tbody");
const traffic = new EventSource("traffic");

// Each connection starts with the first row.
traffic.onopen = () => table.replaceChildren();
traffic.onmessage = (/** @type {MessageEvent<string>} */ message) => {
  /** @type {{insert?: (string | number)[]}} */
  const { insert } = JSON.parse(message.data);
  if (insert) {
    const row = table.insertRow(0);
    insert.forEach((value) => (row.insertCell().textContent = String(value)));
  }
};
