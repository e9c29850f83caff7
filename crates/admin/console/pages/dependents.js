// What uses a topic: links, tables, pipelines, aliases and holds.

import { get } from '../api.js'
import { card, message, table } from '../dom.js'

/** @typedef {{ kind: string, name: string?, relation: string }} Dependent */

/**
 * Null if they are unknown.
 * @param {string} topic
 * @returns {Promise<Dependent[]?>}
 */
export const dependentsOf = topic => get('topic-dependents', { topic }).then(list => list.items, () => null)

/** @param {Dependent} dependent */
const nameOf = dependent => dependent.name ?? '(hidden)'

/** @param {Dependent[]?} dependents */
export function dependentsCard (dependents) {
  if (dependents === null) return message('neutral', 'what uses this topic is unknown')
  return dependents.length > 0 && card(['Used by'], table([
    ['Kind', (/** @type {Dependent} */ one) => one.kind],
    ['Name', nameOf],
    ['How', (/** @type {Dependent} */ one) => one.relation]
  ], dependents))
}

/**
 * The warning before a deletion, if one is needed.
 * @param {Dependent[]?} dependents
 */
export function dependentsWarning (dependents) {
  if (dependents === null) return message('warning', 'what uses it is unknown')
  return dependents.length > 0 && message('warning', dependents.map(one => `${one.kind} ${nameOf(one)} ${one.relation}`).join('; '))
}

/**
 * The warning before a change of a config, if a link would undo it.
 * @param {Dependent[]?} dependents
 */
export function mirrorWarning (dependents) {
  const link = dependents?.find(one => one.kind === 'link')
  return link && message('warning', `within seconds, link ${nameOf(link)} undoes the change of each config that its source has.`)
}
