// Prints scenario.txt. tsc checks it against the package's types.

/** @import { Broker, Consumer, Ottla, Position, Producer, Reader } from 'ottla' */
import { OttlaError, connect, startBroker } from 'ottla'

/** @param {Array<Position | null>} positions */
const places = positions => positions.map(position => (position ? `${position.partition}@${position.offset}` : '-')).join(' ')

/** @param {Buffer | null} content */
const quoted = content => (content === null ? '-' : `"${content}"`)

/** @param {Ottla} instance */
const offsets = async instance =>
  (await instance.offsets('orders')).map(({ partition, start, end }) => `${partition}:${start}-${end}`).join(' ')

/** @type {(label: string, action: Promise<unknown>, withCode?: boolean) => Promise<OttlaError>} */
async function failure(label, action, withCode = false) {
  const error = await action.then(() => new Error(`${label}: no error`), error => error)
  if (!(error instanceof OttlaError)) throw error
  console.log(`${label}: ${error.code}${withCode ? ` ${error.kafkaCode}` : ''}`)
  return error
}

/** @type {(source: Reader | Consumer, count: number) => Promise<string>} */
async function take(source, count) {
  const records = []
  while (records.length < count) records.push(...(await source.poll()))
  return places(records)
}

/** @type {(broker: Broker, producer: Producer) => Promise<void>} */
async function topicsAndReads(broker, producer) {
  const addresses = [broker.bootstrapServers, broker.registryUrl, broker.restUrl]
  console.log('served:', ...addresses.map(address => address?.replace(/\d+$/, '')))
  await broker.createTopic('orders', { partitions: 3, configs: { 'retention.ms': -1 } })
  await failure('created twice', broker.createTopic('orders'), true)
  console.log('topics:', ...(await broker.topics()).map(({ name, partitions }) => `${name}=${partitions}`))
  const sent = await producer.send('orders', [
    { key: 'foobar', value: 'grüße', headers: [['trace', Buffer.from('1')], ['none', null]], timestamp: 1000 },
    { value: Buffer.alloc(0), partition: 0, timestamp: 2000 },
    { key: '', partition: 0, timestamp: 3000 }
  ])
  console.log('sent:', places(sent))
  console.log('offsets:', await offsets(broker))
  for await (const record of await broker.reader('orders')) {
    const headers = record.headers.map(([name, value]) => `${name}=${quoted(value)}`)
    console.log('read:', places([record]), quoted(record.key), quoted(record.value), ...headers, `${record.timestamp}`)
    if (record.offset === 2) break
  }
  console.log('from offset 2:', await take(await broker.reader('orders', { offset: 2, partition: 0 }), 1))
  console.log('from time 1500:', await take(await broker.reader('orders', { time: 1500 }), 2))
  // @ts-expect-error The types know the codecs.
  await failure('invalid option', broker.producer({ compression: 'zip' }))
}

/** @type {(broker: Broker, producer: Producer) => Promise<void>} */
async function groupsAndTransactions(broker, producer) {
  const first = await broker.consumer('billing', ['orders'])
  console.log('group:', await take(first, 3))
  await first.rewind()
  console.log('rewound:', await take(first, 3))
  await first.commit()
  await first.close()
  await producer.send('orders', [{ key: 'foobar', value: 'fourth' }])
  await broker.createTopic('invoices')
  const older = await broker.producer({ transactionalId: 'biller', transactionTimeoutMs: 60_000 })
  const second = await broker.consumer('billing', ['orders'])
  console.log('next member:', places((await second.batches().next()).value))
  await older.send('invoices', [{ value: 'aborted' }])
  await older.abort()
  await older.transaction(async () => {
    await older.send('invoices', [{ value: 'committed' }])
    await older.sendOffsets(second)
  })
  await second.close()
  console.log('committed:', await take(await broker.reader('invoices'), 1))
  console.log('uncommitted:', await take(await broker.reader('invoices', { uncommitted: true }), 2))
  await producer.send('orders', [{ key: 'foobar', value: 'fifth' }])
  const third = await broker.consumer('billing', ['orders'])
  console.log('after the transaction:', await take(third, 1))
  await third.close()
  await broker.producer({ transactionalId: 'biller' })
  await failure('older producer', older.send('invoices', [{ value: 'fenced' }]))
}

/** @type {(broker: Broker, producer: Producer) => Promise<void>} */
async function shareGroup(broker, producer) {
  await broker.createTopic('jobs')
  await broker.configureGroup('workers', { 'share.auto.offset.reset': 'earliest' })
  await producer.send('jobs', [{ value: 'job' }])
  const worker = await broker.shareConsumer('workers', ['jobs'])
  for await (const records of worker.batches({ recordsMax: 1 })) {
    console.log(`delivery: ${places(records)} ${records[0].deliveryCount}`)
    if (records[0].deliveryCount === 1) {
      await worker.acknowledge(records, 'release')
      continue
    }
    await worker.acknowledge(records, 'renew')
    await worker.acknowledge(records)
    break
  }
  await worker.close()
}

/** @type {(broker: Broker, producer: Producer) => Promise<void>} */
async function faults(broker, producer) {
  await broker.createTopic('small', { partitions: 2 })
  await broker.configureTopic('small', { 'max.message.bytes': 1000 })
  const plain = await broker.producer()
  const records = [{ value: 'fits', partition: 0 }, { value: 'x'.repeat(2000), partition: 1 }]
  const error = await failure('partial send', plain.send('small', records), true)
  console.log('stored:', places(error.stored))
  await broker.inject({ error: 29, api: 'Produce', count: 'always' })
  await failure('injected', producer.send('jobs', [{ value: 'refused' }]), true)
  await broker.clearFaults()
  await broker.dropConnections()
  await broker.restart()
  console.log('after the faults:', places(await producer.send('jobs', [{ value: 'stored' }])))
}

const broker = await startBroker({ serve: ['registry', 'rest'] })
const producer = await broker.producer({ compression: 'zstd' })
for (const step of [topicsAndReads, groupsAndTransactions, shareGroup, faults]) await step(broker, producer)
const client = await connect(broker.bootstrapServers)
console.log('connected:', await offsets(client))
await client.deleteTopic('orders')
await failure('deleted', offsets(client))
await client.close()
await broker.close()
await broker[Symbol.asyncDispose]()
await failure('closed instance', broker.topics())
await failure('its producer', producer.send('jobs', [{ value: 'late' }]))
