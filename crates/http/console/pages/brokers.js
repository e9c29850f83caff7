// The brokers, and the configs of the one that serves this page.

import { get, live } from '../api.js'
import { badge, card, command, h, heading, message, table, tiles } from '../dom.js'
import { count, sum } from '../format.js'
import { configTable } from './configs.js'

/**
 * @typedef {{ node: number, zone: string, address: string, endpoints: string[], brokerState: string?, quorumRole: string?,
 *   error: string?, process: { version: string, connections: number }? }} NodeSummary
 */

export const brokers = () => [heading('Brokers', command('ottla node list')), live(nodes), configs()]

/** @type {[string, (node: NodeSummary) => unknown][]} */
const COLUMNS = [
  ['Broker', node => node.node],
  ['State', node => [badge(node.brokerState === 'serving' ? 'healthy' : 'warning', node.brokerState), node.error && [' ', badge('critical', 'no report')]]],
  ['Zone', node => node.zone || '–'],
  ['For clients', node => node.endpoints.map(endpoint => h('p', h('code', endpoint)))],
  ['For nodes', node => h('code', node.address)],
  ['Controller', node => node.quorumRole ?? '–'],
  ['Version', node => node.process?.version ?? '–'],
  ['>Connections', node => node.process ? count(node.process.connections) : '–']
]

async function nodes () {
  /** @type {{ term: number?, items: NodeSummary[] }} */
  const { term, items } = await get('nodes')
  if (term === null) return message('warning', 'the brokers are unknown without a leader; the overview has the findings')
  const all = items.filter(node => node.brokerState)
  return [
    tiles([
      ['Brokers', count(all.length)],
      ['Serving', count(all.filter(node => node.brokerState === 'serving').length)],
      ['Zones', count(new Set(all.map(node => node.zone).filter(Boolean)).size)],
      ['Connections', count(sum(all.map(node => node.process?.connections ?? 0)))]
    ]),
    all.filter(node => node.error).map(node => message('warning', `broker ${node.node}: ${node.error}`)),
    h('section.card', table(COLUMNS, all, { empty: 'No broker is registered.' }))
  ]
}

function configs () {
  let showsAll = false
  const toggle = () => {
    showsAll = !showsAll
    body.refresh()
  }
  const body = live(async () => {
    /** @type {{ node: number, items: import('./configs.js').Config[] }} */
    const { node, items } = await get('broker-configs')
    const shown = items.filter(config => showsAll || config.isOwn).toSorted((one, other) => Number(other.isOwn) - Number(one.isOwn))
    const button = h('button', { onclick: toggle }, showsAll ? 'Show fewer' : `Show all ${items.length}`)
    return card([`Configs of broker ${node}, which serves this page`, button], configTable(shown, 'Every config has its default.'))
  })
  return body
}
