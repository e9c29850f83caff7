// The page of timers.

import { get, live } from '../api.js'
import { card, heading, table } from '../dom.js'

export function timers () {
  return [heading('Timers'), live(async () => {
    const { items } = await get('timers')
    return card('All timers', table([['Name', (/** @type {{name: string}} */ timer) => timer.name]], items))
  })]
}
