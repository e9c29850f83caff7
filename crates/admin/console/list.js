// Lists that the node searches, sorts and divides into pages.

import { get, live } from './api.js'
import { command, h, message, table } from './dom.js'
import { count } from './format.js'

/** The buttons below a list of several pages. They change `query.skip`. */
export function pager (query, total, refresh) {
  const { skip, limit } = query
  const button = (text, to, disabled) => h('button', { disabled, onclick: () => { query.skip = to; refresh() } }, text)
  return (total > limit || skip > 0) && h('div.row.spread',
    h('span.muted', `${count(Math.min(skip + 1, total))}–${count(Math.min(skip + limit, total))} of ${count(total)}`),
    h('div.row', button('Previous', skip - limit, skip === 0), button('Next', skip + limit, skip + limit >= total)))
}

/**
 * A card with the list at a path of the API. `fixed` has further parameters. Its `refresh` renews it now.
 * @param {string} path
 * @param {unknown[]} columns
 * @param {{ title?: string, cli?: string, empty?: string, sort?: string, limit?: number, fixed?: object, button?: Element }} options
 */
export function list (path, columns, { title, cli, empty, sort, limit = 50, fixed, button }) {
  const query = { search: '', skip: 0, limit, sort, ...fixed }
  const change = changes => {
    Object.assign(query, changes, { skip: 0 })
    body.refresh()
  }
  const body = live(async () => {
    const { items, total, errors = [] } = await get(path, query)
    const options = { empty: query.search ? 'Nothing matches.' : empty, sort: query.sort, onSort: sort => change({ sort }) }
    return [errors.map(error => message('warning', error)), table(columns, items, options), pager(query, total, body.refresh)]
  })
  let typing
  const oninput = ({ target }) => {
    clearTimeout(typing)
    typing = setTimeout(() => change({ search: target.value.trim() }), 200)
  }
  const search = h('input', { type: 'search', placeholder: 'Search', 'aria-label': `Search ${path}`, oninput })
  const card = h('section.card', h('div.row.spread', title && h('h2', title), h('div.row', cli && command(cli), search, button)), body)
  return Object.assign(card, { refresh: body.refresh })
}
