// The connected clients.

import { badge, command, heading } from '../dom.js'
import { bytes, count, rate } from '../format.js'
import { list } from '../list.js'

export const clients = () => [heading('Clients', command('ottla client list')), list('clients', [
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
