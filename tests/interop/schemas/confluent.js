// Confluent's serializers for JavaScript: records are written with Avro and JSON Schema, and read again. Prints `format<TAB>records`.
const { AvroDeserializer, AvroSerializer, JsonDeserializer, JsonSerializer, SchemaRegistryClient, SerdeType } =
    require('@confluentinc/schemaregistry')
const { Kafka, logLevel } = require('kafkajs')

const RECORDS = 100

const formats = {
    avro: {
        serializer: AvroSerializer,
        deserializer: AvroDeserializer,
        type: 'AVRO',
        schema: { type: 'record', name: 'Order', fields: [{ name: 'number', type: 'int' }, { name: 'item', type: 'string' }] },
    },
    json: {
        serializer: JsonSerializer,
        deserializer: JsonDeserializer,
        type: 'JSON',
        schema: { type: 'object', properties: { number: { type: 'integer' }, item: { type: 'string' } }, additionalProperties: false },
    },
}

async function roundTrip(kafka, registry, name) {
    const { serializer, deserializer, type, schema } = formats[name]
    const topic = `javascript-${name}`
    await registry.register(`${topic}-value`, { schemaType: type, schema: JSON.stringify(schema) })
    const write = new serializer(registry, SerdeType.VALUE, { useLatestVersion: true })
    const read = new deserializer(registry, SerdeType.VALUE, {})
    const producer = kafka.producer()
    await producer.connect()
    for (let number = 0; number < RECORDS; number++) {
        await producer.send({ topic, messages: [{ value: await write.serialize(topic, { number, item: 'a teapot' }) }] })
    }
    await producer.disconnect()
    const consumer = kafka.consumer({ groupId: topic })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    const seen = new Set()
    await new Promise((resolve, reject) => {
        consumer.run({
            eachMessage: async ({ message }) => {
                const record = await read.deserialize(topic, message.value).catch(reject)
                if (seen.add(record.number).size === RECORDS) resolve()
            },
        })
    })
    await consumer.disconnect()
    console.log(`${name}\t${seen.size}`)
}

async function main(broker, url) {
    const kafka = new Kafka({ clientId: 'schemas', brokers: [broker], logLevel: logLevel.ERROR })
    const registry = new SchemaRegistryClient({ baseURLs: [url] })
    for (const name of Object.keys(formats)) await roundTrip(kafka, registry, name)
    process.exit(0)
}

main(...process.argv.slice(2)).catch((error) => {
    console.error(error)
    process.exit(1)
})
