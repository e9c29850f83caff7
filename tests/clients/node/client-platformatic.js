// Driver for @platformatic/kafka. The command line is described in tests/src/records.rs.

import { once } from 'node:events'

import { Consumer, Producer } from '@platformatic/kafka'

import { LOAD_VALUE, Lines, loadWith, partsOf, run, write } from './records.js'

// The default of three can end before a broker has started again.
const retriesOf = a => a.hasDefaultRetries ? {} : { retries: 60 }

function loginOf(a) {
  if (!a.login) return {}
  const { tls, ...sasl } = partsOf(a.login)
  return { tls, sasl: sasl.mechanism === 'OAUTHBEARER' ? { mechanism: sasl.mechanism, token: sasl.password } : sasl }
}

async function produce(a) {
  const producer = new Producer({
    clientId: 'driver',
    bootstrapBrokers: a.brokers,
    ...retriesOf(a),
    ...loginOf(a),
    idempotent: a.idempotent,
    compression: a.codec
  })
  await write(a, records => producer.send({
    messages: records.map(record => ({
      ...record,
      topic: a.topic,
      headers: new Map(record.headers.map(([name, value]) => [Buffer.from(name), Buffer.from(value)])),
      timestamp: BigInt(record.timestamp)
    }))
  }))
  await producer.close()
}

// All settings are those of a stream but `idempotent`, which is the producer's.
async function load(a) {
  const { idempotent, ...settings } = a.settings
  const producer = new Producer({ clientId: 'driver', bootstrapBrokers: a.brokers, idempotent })
  const stream = producer.asStream(settings)
  await loadWith(a, 1000, async due => {
    for (let i = 0; i < due; i++) {
      if (!stream.write({ topic: a.topic, value: LOAD_VALUE })) await once(stream, 'drain')
    }
  })
}

// It reads as the member of a group only.
async function read(a) {
  const consumer = new Consumer({
    clientId: 'driver',
    bootstrapBrokers: a.brokers,
    ...retriesOf(a),
    ...loginOf(a),
    groupId: a.group,
    autocommit: false,
    // The end waits for the last fetch.
    maxWaitTime: 500
  })
  const stream = await consumer.consume({ topics: [a.topic], mode: 'committed', fallbackMode: 'earliest' })
  const lines = new Lines(a.count)
  for await (const m of stream) {
    lines.add(m.partition, m.offset, { ...m, headers: [...m.headers] })
    if (lines.areAll) break
  }
  if (a.commits) {
    const ends = [...lines.ranges()].map(([partition, [, end]]) => (
      { topic: a.topic, partition, offset: BigInt(end), leaderEpoch: -1 }
    ))
    await consumer.commit({ offsets: ends })
  }
  await consumer.close(true)
  return lines
}

await run({ produce, read, load })
