// The second names of topics.

import { query, request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { badge, command, field, h, heading, message } from '../dom.js'
import { argument } from '../format.js'
import { list } from '../list.js'
import { isConfined } from '../scope.js'
import { topicLink } from './topics.js'

/** @typedef {{ name: string, topic: string?, from: string?, isReadOnly: boolean }} Alias */

export function aliases () {
  /** @type {[string, (alias: Alias) => unknown][]} */
  const columns = [
    ['Alias', ({ name }) => topicLink(name)],
    ['Topic', ({ topic, from }) => topic && !from ? topicLink(topic) : topic ?? '–'],
    ['From namespace', ({ from }) => from ?? '–'],
    ['Access', ({ isReadOnly }) => badge('neutral', isReadOnly ? 'read-only' : 'read-write')],
    ['>Change', ({ name }) => action('Delete', () => deleteDialog(name).then(card.refresh), '.plain.risky', `Delete ${name}`)]
  ]
  const card = list('aliases', columns, { empty: 'There is no alias. An alias is a second name of a topic.' })
  return [heading('Aliases', command('ottla alias list'), action('Create alias', () => createDialog().then(card.refresh), '.primary')), card]
}

function createDialog () {
  const name = h('input', { required: true, autocomplete: 'off' })
  const topic = h('input', { required: true, autocomplete: 'off' })
  const from = h('input', { placeholder: 'this one', autocomplete: 'off' })
  const submit = async () => {
    const created = await request('POST', 'alias', { name: name.value.trim(), topic: topic.value.trim(), from: from.value.trim() || null })
    notify(`created ${created.name}`)
  }
  const sharing = !isConfined() && [field('From namespace', from), h('p.muted', 'An alias of another namespace\'s topic is read-only.')]
  return dialog('Create an alias', [h('div.row.pair', field('Name', name), field('Topic', topic)), sharing], { button: 'Create', submit })
}

/** @param {string} name */
function deleteDialog (name) {
  const submit = async () => {
    await request('DELETE', `alias?${query({ name })}`)
    notify(`deleted ${name}`)
  }
  const content = [message('warning', 'clients that use this name lose the topic. Its records stay.'), command(`ottla alias delete ${argument(name)}`)]
  return dialog(`Delete ${name}?`, content, { button: 'Delete', submit, isDestructive: true })
}
