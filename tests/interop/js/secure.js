// kafkajs over TLS: BROKER CA USER PASSWORD ISSUER. Logs in by each mechanism, and is refused what it may not do.
const { readFileSync } = require("fs");
const { Kafka, logLevel } = require("kafkajs");

const [broker, ca, username, password, issuer] = process.argv.slice(2);

async function oauthBearerProvider() {
  const headers = { Authorization: `Basic ${btoa("robot-4:secret")}` };
  const response = await fetch(`${issuer}/token`, { method: "POST", headers });
  return { value: (await response.json()).access_token };
}

async function logIn(mechanism) {
  const kafka = new Kafka({
    brokers: [broker],
    logLevel: logLevel.NOTHING,
    ssl: { ca: [readFileSync(ca)] },
    sasl: { mechanism, username, password, oauthBearerProvider },
  });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: mechanism }] });
  const refused = await producer.send({ topic: "salaries", messages: [{ value: "x" }] }).then(
    () => null,
    (error) => error,
  );
  if (!refused || !/not authorized/i.test(refused.message)) throw new Error(`a forbidden record: ${refused}`);
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: "readers-kafkajs", maxWaitTimeInMs: 200 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => message.value.toString() === mechanism && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  await consumer.disconnect();
  console.log(`login\t${mechanism.toUpperCase()}`);
}

logIn("plain")
  .then(() => logIn("scram-sha-256"))
  .then(() => logIn("scram-sha-512"))
  .then(() => logIn("oauthbearer"))
  .then(() => process.exit(0))
  .catch((error) => {
    console.error(error);
    process.exit(1);
  });
