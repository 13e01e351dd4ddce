// Every page of the console: its name, its address below /ui/, and an element that is there only when its data are shown.

const ROW = 'main tbody tr td';
const ROW_OR_NONE = `${ROW}, main .blank`;

/** The topic has records, a producer and a schema with two versions, and the group reads it. */
export const views = (topic, group) => [
  ['overview', '', 'main canvas[role=img][width]'],
  ['topics', 'topics', 'a.row'],
  ['messages', `topics/${topic}`, 'a.row'],
  ['record', `topics/${topic}/messages?r=0-0`, 'aside.side .json'],
  ['partitions', `topics/${topic}/partitions`, 'a.row'],
  ['topic-groups', `topics/${topic}/groups`, 'a.row'],
  ['configs', `topics/${topic}/configs`, ROW],
  ['producers', `topics/${topic}/producers`, ROW],
  ['topic-schema', `topics/${topic}/schema`, 'main pre.json'],
  ['topic-access', `topics/${topic}/access`, ROW],
  ['groups', 'groups', 'a.row'],
  ['group', `groups/${group}`, ROW],
  ['brokers', 'brokers?at=1', 'a.row'],
  ['schemas', 'schemas', 'a.row'],
  ['subject', `schemas/${topic}-value`, 'main .changes'],
  ['sql', 'sql', 'main .starters li'],
  ['jobs', 'jobs', ROW_OR_NONE],
  ['transactions', 'transactions', ROW_OR_NONE],
  ['mirrors', 'mirrors', ROW_OR_NONE],
  ['access', 'access', ROW],
  ['quotas', 'quotas', ROW],
  ['logs', 'logs', ROW],
];

/** An Avro schema with a number and further fields. */
export const schema = (...more) => JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'n', type: 'long' }, ...more] });

/** Commands that give the pages of schemas, access and quotas some content. */
export const furnish = (topic) => `
  echo '${schema()}' | ottla schema register ${topic}-value -
  echo '${schema({ name: 'city', type: 'string', default: 'Brno' })}' | ottla schema register ${topic}-value -
  echo '{"n":1,"city":"Porto"}' | ottla produce ${topic} -p 0 --schema ${topic}-value
  ottla user set alice --generate
  ottla acl add --user alice --operation read --topic ${topic}
  ottla quota set --user alice --produce 10M`;
