// The brokers, the switch of their events, and the configs of the one that serves this page.

import { get, live, request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { badge, card, command, h, heading, message, table, tiles } from '../dom.js'
import { count, sum } from '../format.js'
import { configTable } from './configs.js'
import { topicLink } from './topics.js'

/**
 * @typedef {{ node: number, zone: string, address: string, endpoints: string[], brokerState: string?, quorumRole: string?,
 *   error: string?, process: { version: string, connections: number }? }} NodeSummary
 */

export const brokers = () => [heading('Brokers', command('ottla node list')), live(nodes), events(), configs()]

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

function events () {
  const body = live(async () => {
    /** @type {{ enabled: boolean }} */
    const { enabled } = await get('events')
    const button = action(enabled ? 'Turn events off' : 'Turn events on', () => switchDialog(!enabled).then(body.refresh))
    const state = enabled ? ['Each change is written to ', topicLink('__ottla_events'), '.'] : 'The cluster writes no events of its changes.'
    return card(['Events', button], h('p', badge(enabled ? 'healthy' : 'neutral', enabled ? 'on' : 'off'), ' ', state))
  })
  return body
}

/** @param {boolean} enabled */
function switchDialog (enabled) {
  const word = enabled ? 'on' : 'off'
  const submit = async () => {
    await request('PUT', 'events', { enabled })
    notify(`the events are ${word}`)
  }
  const effect = enabled
    ? h('p', 'Each namespace gets a topic with its own changes. A user who may read every topic may read that one too.')
    : message('warning', 'later changes have no events, in any namespace. The earlier events stay.')
  return dialog(`Turn events ${word}?`, [effect, command(`ottla cluster events ${word}`)], { button: `Turn ${word}`, submit, isDestructive: !enabled })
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
