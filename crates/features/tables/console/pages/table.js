// The panel of a topic's Iceberg table.

import { get } from '../api.js'
import { badge, card, command, h, message, tiles } from '../dom.js'
import { argument, bytes, count, utc } from '../format.js'

/**
 * @typedef {object} TableReport
 * @property {string} name
 * @property {string} state
 * @property {string?} location
 * @property {number} rows
 * @property {number} bytes
 * @property {number} lagRecords
 * @property {number?} lastCommitMs
 * @property {string?} errorTable
 * @property {number} errorRows
 * @property {string?} error
 * @property {string[]} problems
 */

const STATE_TONES = new Map(Object.entries({ running: 'healthy', failing: 'critical' }))

/**
 * The panel, or nothing for a topic without a table.
 * @param {string} topic
 */
export async function tablePanel (topic) {
  /** @type {{ items: TableReport[] }} */
  const { items } = await get('tables', { search: topic, limit: 10000 })
  const table = items.find(({ name }) => name === topic)
  if (!table) return null
  // The name of a topic has no quotation mark.
  const query = `SELECT * FROM "default"."${topic}" LIMIT 10`
  return card(['Iceberg table', command(`ottla table describe ${argument(topic)}`)],
    table.error && message('critical', table.error),
    table.problems.map(problem => message('warning', problem)),
    tiles([
      ['State', badge(STATE_TONES.get(table.state) ?? 'neutral', table.state)],
      ['Rows', count(table.rows)],
      ['Size', bytes(table.bytes)],
      ['Lag in records', count(table.lagRecords)],
      ['Error rows', count(table.errorRows)]
    ]),
    table.lastCommitMs !== null && h('p.muted', `Last commit at ${utc(table.lastCommitMs)} UTC, in ${table.location}`),
    command(query))
}
