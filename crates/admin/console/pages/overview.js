// The verdict with its findings, the cluster's traffic, and its nodes. Each part loads alone: findings need no leader.

import { get, live } from '../api.js'
import { badge, card, command, h, heading, table, tiles } from '../dom.js'
import { count, counted, dollars, duration, rate, sentence, sum } from '../format.js'
import { plot } from '../plot.js'

const ROLE_TONES = { leader: 'notice', voter: 'healthy' }

export const overview = () => [heading('Overview', command('ottla doctor')), live(diagnosis), live(traffic), live(nodes)]

async function diagnosis () {
  const { verdict, findings } = await get('findings')
  const problems = Map.groupBy(findings, one => [one.id, one.remedy, one.command].join())
  const summary = h('span.muted', problems.size ? counted(problems.size, 'finding') : 'No findings')
  return h('section.card', h('div.row', h(`h2.verdict.${verdict}`, sentence(verdict)), summary), [...problems.values()].map(problem))
}

/** Findings with one fix, such as those of several nodes. */
function problem (same) {
  const [first] = same
  const facts = new Set(same.flatMap(one => [one.message, ...one.evidence.filter(fact => !one.message.endsWith(fact))]))
  const cost = sum(same.map(one => one.dollarsPerMonth ?? 0))
  const runbook = first.runbook.startsWith('https://') && h('a', { href: first.runbook, target: '_blank' }, `Runbook: ${first.id}`)
  return h('article.finding',
    h('div.row', badge(first.severity, first.severity), h('h3', sentence(first.message)), cost > 0 && badge('neutral', `${dollars(cost)} per month`)),
    facts.size > 1 && h('ul', [...facts].slice(1).map(fact => h('li', fact))),
    h('div.row', h('p', `${sentence(first.remedy)}.`), command(first.command), runbook))
}

async function traffic () {
  const { items: points } = await get('history')
  const [now, cost] = [points.at(-1), point => sum(Object.values(point.dollarsPerMonth))]
  const parts = (key, names) => Object.fromEntries(names.map(name => [name, point => point[key][name]]))
  return [
    tiles([
      ['Produced', rate(now.producedBytesPerSecond)],
      ['Fetched', rate(now.fetchedBytesPerSecond)],
      ['Records per second', count(now.recordsPerSecond)],
      ['Produce latency, p99', now.p99Seconds.total ? duration(now.p99Seconds.total) : '–'],
      now.hasLocalStore ? ['Object store', 'A directory'] : ['Per month at current rates', dollars(cost(now))]
    ]),
    h('div.grid',
      plot('Throughput', points, rate, { produced: point => point.producedBytesPerSecond, fetched: point => point.fetchedBytesPerSecond }),
      plot('Latency by stage, p99', points, duration, parts('p99Seconds', ['total', 'buffer', 'upload', 'commit', 'order'])),
      !now.hasLocalStore && plot('Cost per month at current rates on S3', points, dollars, { total: cost, ...parts('dollarsPerMonth', ['put', 'get', 'cross-zone', 'storage']) }))
  ]
}

async function nodes () {
  const { cluster, term, items } = await get('nodes')
  const brokers = items.filter(node => node.brokerState).sort((one, other) => one.zone.localeCompare(other.zone))
  const state = (node, text, tone) => node.error ? badge('critical', 'no report') : badge(tone ?? 'warning', text)
  return [
    h('div.grid',
      card('Brokers by zone', table([
        ['Zone', node => node.zone || '–'],
        ['Node', node => node.node],
        ['State', node => state(node, node.brokerState, node.brokerState === 'serving' ? 'healthy' : null)],
        ['Version', node => node.process?.version],
        ['>Connections', node => node.process?.connections]
      ], brokers, { empty: term === null ? 'Unknown without a leader.' : 'No broker is registered.' })),
      card(term === null ? 'Quorum, without a leader' : `Quorum in term ${term}`, table([
        ['Node', node => node.node ?? '?'],
        ['Role', node => state(node, node.quorumRole, ROLE_TONES[node.quorumRole])],
        ['Address', node => node.address],
        ['>Entries behind', node => node.missingEntries ?? '–']
      ], items.filter(node => node.quorumRole)))),
    h('p.muted', `Cluster ${cluster}`)
  ]
}
