// Driver for KafkaJS, with its plug-in for Snappy. The command line is described in tests/src/records.rs.

import kafkajs from 'kafkajs'
import snappy from 'kafkajs-snappy'

import { LOAD_VALUE, Lines, loadWith, partsOf, run, write } from './records.js'

const { CompressionCodecs, CompressionTypes, Kafka, Partitioners, logLevel } = kafkajs
CompressionCodecs[CompressionTypes.Snappy] = snappy
const CODECS = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy }

// The default of five retries can end before a broker has started again.
const RETRY = { retries: 60, maxRetryTime: 1000 }
const retryOf = a => a.hasDefaultRetries ? {} : { retry: RETRY }
const connectTo = a => new Kafka({ brokers: a.brokers, logLevel: logLevel.ERROR, ...retryOf(a), ...loginOf(a) })

function loginOf(a) {
  if (!a.login) return {}
  const { tls, ...sasl } = partsOf(a.login)
  return { ssl: tls, sasl: { ...sasl, oauthBearerProvider: async () => ({ value: sasl.password }) } }
}

async function produce(a) {
  const producer = connectTo(a).producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    idempotent: a.idempotent
  })
  await producer.connect()
  await write(a, records => producer.send({
    topic: a.topic,
    compression: CODECS[a.codec],
    messages: records.map(record => ({
      ...record, headers: Object.fromEntries(record.headers), timestamp: `${record.timestamp}`
    }))
  }))
  await producer.disconnect()
}

// The library makes no batches: the setting `records` is the most records in one call.
async function load(a) {
  const { records, ...settings } = a.settings
  const producer = connectTo(a).producer(settings)
  await producer.connect()
  const messages = Array(records).fill({ value: LOAD_VALUE })
  await loadWith(a, records, due => producer.send({ topic: a.topic, messages: messages.slice(0, due) }))
}

// KafkaJS reads as the member of a group only.
async function read(a) {
  // The end waits for the last fetch.
  const consumer = connectTo(a).consumer({ groupId: a.group, maxWaitTimeInMs: 500, ...retryOf(a) })
  await consumer.connect()
  await consumer.subscribe({ topic: a.topic, fromBeginning: true })
  const lines = new Lines(a.count)
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error))
    consumer.run({
      autoCommit: false,
      eachBatch: async ({ batch }) => {
        for (const m of batch.messages) {
          if (lines.areAll) break
          lines.add(batch.partition, m.offset, { ...m, headers: Object.entries(m.headers) })
        }
        if (lines.areAll) resolve()
      }
    }).catch(reject)
  })
  if (a.commits) {
    const ends = [...lines.ranges()].map(([partition, [, end]]) => ({ topic: a.topic, partition, offset: `${end}` }))
    await consumer.commitOffsets(ends)
  }
  await consumer.disconnect()
  return lines
}

await run({ produce, read, load })
