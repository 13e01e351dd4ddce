// usage: node read.js BROKER TOPIC [MILLIS]
// Prints a topic with kafkajs, from its start or from a time: partition, offset, key and value, separated by tabs.
const { randomUUID } = require("node:crypto");
const { Kafka, logLevel } = require("kafkajs");
const { codecs } = require("./codecs.js");

async function read(broker, topic, since) {
  await codecs();
  const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING, connectionTimeout: 30000 });
  const groupId = `read-${randomUUID()}`;
  const admin = kafka.admin();
  await admin.connect();
  const bounds = await admin.fetchTopicOffsets(topic);
  const starts = since
    ? await admin.fetchTopicOffsetsByTimestamp(topic, Number(since))
    : bounds.map(({ partition, low }) => ({ partition, offset: low }));
  await admin.disconnect();
  const ends = new Map(bounds.map(({ partition, high }) => [partition, Number(high)]));
  const reach = (partition, offset) => offset >= ends.get(partition) && ends.delete(partition);
  starts.forEach(({ partition, offset }) => reach(partition, Number(offset)));
  if (ends.size === 0) return;

  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 200 });
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
    consumer.on(consumer.events.GROUP_JOIN, () => starts.forEach((start) => consumer.seek({ topic, ...start })));
    consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload }) => {
      reach(payload.partition, Number(payload.lastOffset) + 1);
      if (ends.size === 0) resolve();
    });
    const eachMessage = async ({ partition, message }) =>
      console.log([partition, message.offset, message.key, message.value].join("\t"));
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  await consumer.disconnect();
}

read(...process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
