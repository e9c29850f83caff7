// The common part of the Node drivers: the records, the report of a reader and the command line.
// tests/src/records.rs describes them.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'

const ALPHABET = Buffer.from('abcdefghijklmnopqrstuvwxyz234567')

/** The value of each record of a load. */
export const LOAD_VALUE = Buffer.alloc(1024)

function text(state, length) {
  const out = Buffer.alloc(length)
  for (let i = 0; i < length; i++) {
    state = BigInt.asUintN(64, state * 6364136223846793005n + 1442695040888963407n)
    out[i] = ALPHABET[Number(state >> 59n)]
  }
  return out
}

function record(seed, index) {
  const hasValue = index % 97 !== 0 || index % 13 === 0
  return {
    key: index % 13 === 0 ? null : Buffer.from(`k${seed}-${index}`),
    value: hasValue ? text(BigInt(seed) * 1000003n + BigInt(index), 1 + ((index * 7) % 400)) : null,
    headers: index % 5 === 0 ? [] : [['seed', `${seed}`], ['index', `${index}`]],
    timestamp: 1700000000000 + seed * 1000 + index * 7
  }
}

/** Calls `send` with lists of records to write; with a pause, one record for each partition at a time. */
export async function write(a, send) {
  for (let from = 0; from < a.count;) {
    const pause = existsSync(a['pause-until'] ?? '') ? 0 : a.pause
    const length = Math.min(pause ? a.partitions : 1000, a.count - from)
    const indexes = Array.from({ length }, (_, i) => from + i)
    await send(indexes.map(index => ({ ...record(a.seed, index), partition: index % a.partitions })))
    await delay(pause * length)
    from += length
  }
}

/** Calls `send` without end with the number of records that are due, one for each pause, and at most `max`. */
export async function loadWith(a, max, send) {
  const begin = performance.now()
  for (let sent = 0; ;) {
    const due = a.pause ? Math.min(max, Math.floor((performance.now() - begin) / a.pause) - sent) : max
    await (due > 0 ? send(due) : delay(a.pause))
    sent += due
  }
}

/** The records that were read: as many as were asked for, of all partitions. */
export class Lines {
  #lines = new Map()
  #count

  constructor(count) {
    this.#count = count
  }

  get areAll() {
    return this.#lines.size === this.#count
  }

  /** `headers` are pairs of a name and a value. */
  add(partition, offset, { timestamp, key, value, headers }) {
    const shown = headers.map(([name, value]) => `${name}=${value}`).join(',')
    const line = [partition, offset, timestamp, key ?? '-', value ?? '-', shown].join('\t') + '\n'
    this.#lines.set(`${partition}:${offset}`, { partition, offset: Number(offset), line })
  }

  /** Per partition, the first offset and the one behind the last. */
  ranges() {
    const ranges = new Map()
    for (const { partition, offset } of this.#sorted()) {
      ranges.set(partition, [ranges.get(partition)?.[0] ?? offset, offset + 1])
    }
    return ranges
  }

  report() {
    const hash = createHash('sha256')
    for (const { line } of this.#sorted()) hash.update(line)
    const ranges = [...this.ranges()].map(([partition, [first, end]]) => `${partition}:${first}-${end}`)
    console.log(`count=${this.#lines.size} ranges=${ranges.join(',')} sha256=${hash.digest('hex')}`)
  }

  #sorted() {
    return [...this.#lines.values()].sort((a, b) => a.partition - b.partition || a.offset - b.offset)
  }
}

function settingsOf(text) {
  const settings = text.split(' ').filter(setting => setting).map(setting => setting.split('='))
  return Object.fromEntries(settings.map(([name, value]) => [name, JSON.parse(value)]))
}

function loginOf(file) {
  const lines = readFileSync(file, 'utf8').trim().split('\n')
  return Object.fromEntries(lines.map(line => line.split(/=(.*)/, 2)))
}

/** The parts of a login for a library that is not librdkafka. */
export const partsOf = login => ({
  tls: { ca: readFileSync(login['ssl.ca.location']) },
  mechanism: login['sasl.mechanism'],
  username: login['sasl.username'],
  password: login['sasl.password']
})

/**
 * Does what the command line asks for. `read` gets a name for its group, whether or not it may commit; `load` does not
 * end.
 */
export async function run({ produce, read, load }) {
  const names = [
    'bootstrap', 'topic', 'partitions', 'count', 'seed', 'codec', 'idempotent', 'pause', 'group', 'settings',
    'pause-until', 'retries', 'login'
  ]
  const options = Object.fromEntries(names.map(name => [name, { type: 'string' }]))
  const { values, positionals: [mode] } = parseArgs({ options, allowPositionals: true })
  const number = name => Number(values[name] ?? 0)
  const a = {
    ...values,
    brokers: values.bootstrap.split(','),
    partitions: number('partitions'),
    count: number('count'),
    seed: number('seed'),
    pause: number('pause'),
    idempotent: values.idempotent === 'true',
    settings: settingsOf(values.settings ?? ''),
    login: values.login && loginOf(values.login),
    hasDefaultRetries: values.retries === 'default',
    commits: mode === 'group',
    group: values.group ?? `reader-${process.pid}`
  }
  setTimeout(() => {
    console.error('not done in 240 s')
    process.exit(1)
  }, 240_000).unref()
  if (mode === 'produce') {
    await produce(a)
    console.log(`count=${a.count}`)
  } else if (mode === 'load') {
    await load(a)
  } else {
    (await read(a)).report()
  }
  // KafkaJS keeps a socket open after a broker has started again.
  process.exit(0)
}
