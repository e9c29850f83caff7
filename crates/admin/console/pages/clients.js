// The connected clients, and the errors that clients keep getting.

import { get, live } from '../api.js'
import { badge, card, command, h, heading, table } from '../dom.js'
import { bytes, count, duration, rate, sentence, visible } from '../format.js'
import { list } from '../list.js'

const failures = () => live(async () => {
  const { failures } = await get('clients')
  return failures.length > 0 && card('Lasting errors', table([
    ['Client', one => [visible(one.clientId) || '–', h('div.muted', one.host)]],
    ['User', one => visible(one.user.replace(/^User:/, ''))],
    ['Error', one => [badge('warning', one.error), h('div.muted', one.operation)]],
    ['Resource', one => one.resourceType ? `${one.resourceType} ${visible(one.resource)}` : '–'],
    ['>Broker', one => one.broker],
    ['>Times', one => count(one.count)],
    ['>For', one => duration(one.seconds)],
    ['Cause and remedy', one => [`${sentence(one.cause)}: ${one.remedy}.`, h('div.muted', visible(one.detail))]]
  ], failures))
})

export const clients = () => [heading('Clients', command('ottla client list')), failures(), list('clients', [
  ['Client', client => client.clientId || '–'],
  ['User', client => client.user.replace(/^User:/, '')],
  ['Host', client => client.host],
  ['Library', client => [client.library || '–', client.defect && [' ', badge('warning', 'known defect')]]],
  ['Zone', client => client.zone || '–'],
  ['>Broker', client => client.broker],
  ['>Requests/s', client => count(client.requestsPerSecond)],
  ['>Produced', client => rate(client.producedBytesPerSecond)],
  ['>Fetched', client => rate(client.fetchedBytesPerSecond)],
  ['>Batch', client => client.batchesPerSecond ? bytes(client.producedBytesPerSecond / client.batchesPerSecond) : '–']
], { empty: 'No client is connected.' })]
