// The dead letters and the settings of a share group.

import { to } from './address.js';
import { shell } from './format.js';
import { Table } from './table.js';
import { Command, html } from './ui.js';

/** @typedef {{name: string, value: string | null, source: string, says: string | null}} Config */
/** @typedef {{name: string, topics: string[], configs: Config[] | null}} ShareGroup */

const DEAD_LETTER_TOPIC = 'errors.deadletterqueue.topic.name';

/** @param {{group: ShareGroup}} props */
function DeadLetters({ group }) {
  const topic = group.configs.find((config) => config.name === DEAD_LETTER_TOPIC)?.value;
  if (!topic)
    return html`<p>The group drops rejected records and those at the delivery limit. To keep them, set <code>${DEAD_LETTER_TOPIC}</code>.</p>`;
  return html`<p>Rejected records and those at the delivery limit go to <a class="accent" href=${to(['topics', topic, 'messages'])}>${topic}</a>.</p>
    ${group.topics.map((source) => html`<${Command} text=${`ottla redrive ${shell(source)} --group ${shell(group.name)} --dry-run`} small />`)}`;
}

/** @param {{group: ShareGroup}} props */
export function QueueSettings({ group }) {
  if (!group.configs) return html`<p class="soft">Its settings and dead letters need DescribeConfigs on Group ${group.name}.</p>`;
  /** @param {Config} config */
  const rank = (config) => (config.source === 'group' ? 0 : 1);
  return html`<section class="about">
      <h2>Dead letters</h2>
      <${DeadLetters} group=${group} />
    </section>
    <section class="about">
      <${Table}
        label="Settings"
        main=${false}
        rows=${group.configs.toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name))}
        id=${(config) => config.name}
        columns=${[
          { label: 'Setting', cell: (config) => html`<code title=${config.says}>${config.name}</code>` },
          { label: 'Value', cell: (config) => config.value || '–' },
          { label: 'Source', from: 'mid', cell: (config) => config.source },
        ]}
      />
    </section>`;
}
