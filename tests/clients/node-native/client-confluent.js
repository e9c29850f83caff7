// Driver for @confluentinc/kafka-javascript: librdkafka with the interface of KafkaJS. The command line is described in
// tests/src/records.rs.

import confluent from '@confluentinc/kafka-javascript'

import { Lines, run, write } from '../node/records.js'

const { Kafka, logLevel } = confluent.KafkaJS

const connectTo = a => new Kafka({ ...a.login, kafkaJS: { brokers: a.brokers, logLevel: logLevel.ERROR } })

async function produce(a) {
  const producer = connectTo(a).producer({ kafkaJS: { idempotent: a.idempotent, compression: a.codec } })
  await producer.connect()
  await write(a, records => producer.send({
    topic: a.topic,
    messages: records.map(record => ({
      ...record, headers: Object.fromEntries(record.headers), timestamp: `${record.timestamp}`
    }))
  }))
  await producer.disconnect()
}

// It reads as the member of a group only.
async function read(a) {
  const consumer = connectTo(a).consumer({
    kafkaJS: { groupId: a.group, fromBeginning: true, autoCommit: false }
  })
  await consumer.connect()
  await consumer.subscribe({ topic: a.topic })
  const lines = new Lines(a.count)
  await new Promise((resolve, reject) => {
    consumer.run({
      eachBatch: async ({ batch }) => {
        for (const m of batch.messages) {
          if (lines.areAll) break
          lines.add(batch.partition, m.offset, { ...m, headers: Object.entries(m.headers ?? {}) })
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

await run({ produce, read })
