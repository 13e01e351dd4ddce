// Fills a cluster with topics, records and groups. It sends Kafka requests itself, because a client for each of 10,000 groups
// would take many minutes.

import { connect } from 'node:net';
import { until } from './cluster.mjs';

export const PARTITIONS = 10;
export const topicName = (n) => `shop.events.${String(n).padStart(5, '0')}`;
export const groupName = (n) => `service-${String(n).padStart(5, '0')}`;
const range = (length) => Array.from({ length }, (_, n) => n);

// ---- Kafka's protocol, in versions without tagged fields ---------------------------------------------------------------

const all = (...parts) => Buffer.concat(parts);
const integer = (length) => (n) => {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64BE(BigInt(n));
  return bytes.subarray(8 - length);
};
const [i8, i16, i32, i64] = [1, 2, 4, 8].map(integer);
const text = (s) => all(i16(s.length), Buffer.from(s));
const sized = (bytes) => all(i32(bytes.length), bytes);
const list = (items) => all(i32(items.length), ...items);
/** Keys and versions. */
const [PRODUCE, COMMIT, FIND_COORDINATOR, JOIN, SYNC, CREATE] = [[0, 3], [8, 2], [10, 0], [11, 2], [14, 1], [19, 2]];

function connection(address) {
  const [host, port] = address.split(':');
  const socket = connect({ host, port: Number(port), noDelay: true });
  const waiting = [];
  let rest = Buffer.alloc(0);
  socket.on('data', (bytes) => {
    rest = all(rest, bytes);
    while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE()) {
      const end = 4 + rest.readInt32BE();
      waiting.shift()(rest.subarray(8, end));
      rest = rest.subarray(end);
    }
  });
  const send = ([key, version], ...body) => {
    socket.write(sized(all(i16(key), i16(version), i32(0), text('large'), ...body)));
    return new Promise((done) => waiting.push(done));
  };
  return { send, close: () => socket.destroy() };
}

function check(response, at) {
  if (response.readInt16BE(at) !== 0) throw new Error(`error code ${response.readInt16BE(at)}`);
  return response;
}

function crc32c(bytes) {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc;
}

/** A batch of short records: each variable-length number takes one byte. */
function batch(count) {
  const records = range(count).map((n) => {
    const value = Buffer.from(JSON.stringify({ order: n, city: 'Brno', amount: 7 * n }));
    return Buffer.from([2 * (value.length + 6), 0, 0, 2 * n, 1, 2 * value.length, ...value, 0]);
  });
  const now = i64(Date.now());
  const checked = all(i16(0), i32(count - 1), now, now, i64(-1), i16(-1), i32(-1), list(records));
  return all(i64(0), sized(all(i32(-1), i8(2), i32(crc32c(checked)), checked)));
}

// ---- the content ---------------------------------------------------------------------------------------------------------

/** The request names the brokers of each partition, because that is faster than the controller's choice. */
async function create(broker, names, replicas) {
  const placed = (n) => range(PARTITIONS).map((p) => all(i32(p), list(range(replicas).map((r) => i32(1 + ((n + p + r) % 3))))));
  const topics = names.map((name, n) => all(text(name), i32(-1), i16(-1), list(placed(n)), list([])));
  check(await broker.send(CREATE, list(topics), i32(60000), i8(0)), 10 + names[0].length);
}

/** Each broker gets the records of all partitions, and refuses those that it does not lead. */
async function write(brokers, topic, records) {
  const left = new Set(range(PARTITIONS));
  await until(`${topic} has its records`, async () => {
    const parts = [...left].map((index) => all(i32(index), sized(records)));
    const request = all(i16(-1), i16(1), i32(30000), list([all(text(topic), list(parts))]));
    for (const response of await Promise.all(brokers.map((broker) => broker.send(PRODUCE, request))))
      for (const at of range(parts.length).map((n) => 10 + topic.length + 22 * n))
        if (response.readInt16BE(at + 4) === 0) left.delete(response.readInt32BE(at));
    return left.size === 0;
  });
}

/** A group with one member, which has committed an offset in each partition of a topic and stays for half an hour. */
async function join(brokers, group, topic, offset) {
  const coordinator = brokers[check(await brokers[0].send(FIND_COORDINATOR, text(group)), 0).readInt32BE(2) - 1];
  const protocols = list([all(text('range'), sized(all(i16(0), list([text(topic)]), i32(-1))))]);
  const joined = check(await coordinator.send(JOIN, text(group), i32(1800000), i32(1000), text(''), text('consumer'), protocols), 4);
  // The only member is the leader, whose id follows the name of the protocol.
  const id = joined.subarray(17, 19 + joined.readInt16BE(17));
  const member = all(text(group), joined.subarray(6, 10), id);
  const assignment = all(i16(0), list([all(text(topic), list(range(PARTITIONS).map(i32)))]), i32(-1));
  check(await coordinator.send(SYNC, member, list([all(id, sized(assignment))])), 4);
  const offsets = range(PARTITIONS).map((index) => all(i32(index), i64(offset), text('')));
  return check(await coordinator.send(COMMIT, member, i64(-1), list([all(text(topic), list(offsets))])), 14 + topic.length);
}

/** Creates `count` topics with 30 records in each partition, and as many groups, which are all behind. */
export async function fill(cluster, count, replicas) {
  const names = range(count).map(topicName);
  const first = connection(cluster.kafka(1));
  for (let n = 0; n < count; n += 60) await create(first, names.slice(n, n + 60), Number(replicas));
  first.close();
  const records = batch(30);
  let next = 0;
  const work = async () => {
    const brokers = [1, 2, 3].map((id) => connection(cluster.kafka(id)));
    for (let n = next++; n < count; n = next++) {
      await write(brokers, names[n], records);
      await until(`${groupName(n)} has its offsets`, () => join(brokers, groupName(n), names[n], n % 30));
    }
    for (const broker of brokers) broker.close();
  };
  await Promise.all(range(50).map(work));
}
