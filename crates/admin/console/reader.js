// Reads of records, each of as many requests as it needs. A read ends at its next request once its signal is aborted.

import { get } from './api.js'

export const PAGE_RECORDS = 50

const REQUEST_RECORDS = 100
const THROTTLED_PAUSE_MS = 2000

/** The offsets of each partition in the first step backwards through a topic, and in the longest of a search. */
const WINDOW_MIN = PAGE_RECORDS
const SEARCH_WINDOW_MAX = 100_000
const GROWTH = 4

/**
 * @typedef {{ size: number, base64: string }} Bytes
 * @typedef {{ schema: any, json: Bytes?, error: string? }} Decoding
 * @typedef {{ key: Bytes, value: Bytes? }} Header
 * @typedef {{ partition: number, offset: number, timestamp: number, key: Bytes?, value: Bytes?, headers: Header[],
 *   decodedKey?: Decoding, decodedValue?: Decoding }} TopicRecord
 * @typedef {{ start: string, end: string, earlier: number, later: number }} Place
 * @typedef {{ items: TopicRecord[], cursor: string, isAtEnd: boolean, remaining: number, scanned: number,
 *   skipped: string[], place: Place? }} Reply
 * @typedef {{ items: TopicRecord[], skipped: string[], start: string, next: string, earlier: number, later: number }} Page
 * @typedef {Record<string, any>} Query
 */

/** @param {number} milliseconds */
export const pause = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds))

/**
 * One request. It waits while the user is over a quota.
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<Reply>}
 */
export async function ask (query, signal) {
  for (;;) {
    signal.throwIfAborted()
    try {
      return await get('records', query.cursor ? { ...query, before: null } : query)
    } catch (error) {
      if (/** @type {any} */ (error).status !== 429) throw error
      await pause(THROTTLED_PAUSE_MS)
    }
  }
}

/**
 * The first records of a query.
 * @param {Query} query
 * @param {number} limit
 * @param {AbortSignal} signal
 * @returns {Promise<Page>}
 */
export async function readPage (query, limit, signal) {
  /** @type {TopicRecord[]} */
  const items = []
  const skipped = []
  /** @type {Place?} */
  let first = null
  for (let cursor = query.cursor; ;) {
    const reply = await ask({ ...query, cursor, limit: limit - items.length }, signal)
    items.push(...reply.items)
    skipped.push(...reply.skipped)
    first ??= reply.place
    cursor = reply.cursor
    if (first && reply.place && (reply.isAtEnd || items.length >= limit)) {
      const next = reply.isAtEnd ? reply.place.end : cursor
      return { items, skipped, start: first.start, earlier: first.earlier, next, later: reply.place.later }
    }
  }
}

/**
 * The newest records before a page's start, or of the whole topic. Offsets without records are passed in growing steps.
 * @param {Query} source
 * @param {string?} before
 * @param {AbortSignal} signal
 */
export async function readNewest (source, before, signal) {
  const query = { ...source, from: 'last', until: 'end', before }
  for (let window = WINDOW_MIN; ;) {
    const isProbe = window > WINDOW_MIN
    const page = await readPage({ ...query, at: window, perPartition: isProbe }, isProbe ? 1 : REQUEST_RECORDS, signal)
    const isEmpty = !page.items.length && !page.skipped.length
    if (isEmpty ? !page.earlier : !isProbe) return page
    if (isEmpty) query.before = page.start
    window = isEmpty ? window * GROWTH : window / GROWTH
  }
}

/** A search of a whole range, one request at a time. From `last`, it goes backwards through the whole topic. */
export class Search {
  scanned = 0
  /** The part of the range that is searched. */
  share = 0
  isDone = false
  total = 0
  /** @type {Place?} */
  window = null

  /** @param {Query} query */
  constructor (query) {
    this.isBackwards = query.from === 'last'
    /** @type {Query} */
    this.query = { ...query, until: query.until ?? 'end', limit: REQUEST_RECORDS, ...this.isBackwards && { at: WINDOW_MIN, perPartition: true } }
  }

  /** @param {AbortSignal} signal */
  async next (signal) {
    const reply = await ask(this.query, signal)
    const window = this.window ??= /** @type {Place} */ (reply.place)
    const left = reply.remaining + (this.isBackwards ? window.earlier : 0)
    this.scanned += reply.scanned
    this.total ||= left + reply.scanned
    this.share = left ? 1 - left / this.total : 1
    this.isDone = !left
    this.query.cursor = reply.cursor
    if (reply.isAtEnd && left) {
      Object.assign(this.query, { cursor: null, before: window.start, at: Math.min(SEARCH_WINDOW_MAX, this.query.at * GROWTH) })
      this.window = null
    }
    return reply
  }
}

/**
 * Records in the order of `ottla topic consume --last`: by time, while each partition keeps its own order.
 * @param {TopicRecord[]} records
 */
export function byTime (records) {
  const latest = new Map()
  const ranked = records.toSorted((one, other) => one.offset - other.offset).map(record => {
    latest.set(record.partition, Math.max(record.timestamp, latest.get(record.partition) ?? -Infinity))
    return { record, time: latest.get(record.partition) }
  })
  ranked.sort((one, other) => one.time - other.time || one.record.offset - other.record.offset || one.record.partition - other.record.partition)
  return ranked.map(({ record }) => record)
}
