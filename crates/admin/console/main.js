// The frame of the console: login, navigation and theme. The address of a page is `#/name?query`.

import { forgetSession, get, request } from './api.js'
import { fill, h, message } from './dom.js'
import { clusterPages, namespacePages } from './features.js'
import { sentence } from './format.js'
import { brand, finishOidc, loginPage } from './login.js'
import { aliases } from './pages/aliases.js'
import { brokers } from './pages/brokers.js'
import { clients } from './pages/clients.js'
import { groups } from './pages/groups.js'
import { jobs } from './pages/jobs.js'
import { namespaces } from './pages/namespaces.js'
import { overview } from './pages/overview.js'
import { records } from './pages/records.js'
import { schemas } from './pages/schemas.js'
import { security } from './pages/security.js'
import { storage } from './pages/storage.js'
import { topics } from './pages/topics.js'
import { enteredNamespace, isInside, switchNamespace } from './scope.js'

const CLUSTER_PAGES = new Map(Object.entries({ overview, topics, aliases, records, schemas, groups, ...clusterPages, jobs, clients, brokers, storage, security, namespaces }))
const NAMESPACE_PAGES = new Map(Object.entries({ topics, aliases, records, schemas, groups, ...namespacePages, jobs, security, namespaces }))

const root = document.documentElement.dataset
const [nav, main] = [h('nav', { 'aria-label': 'Pages' }), h('main', { tabindex: -1 })]

function showPage () {
  const [, wanted, query] = location.hash.match(/^#\/(\w+)(.*)/) ?? []
  const pages = isInside() ? NAMESPACE_PAGES : CLUSTER_PAGES
  const [first] = pages.keys()
  const name = pages.has(wanted) ? wanted : first
  fill(nav, [...pages.keys()].map(page => h('a', { href: `#/${page}`, 'aria-current': page === name && 'page' }, sentence(page))))
  const parameters = new URLSearchParams(query)
  fill(main, pages.get(name)(Object.fromEntries(parameters), parameters))
  document.title = `${sentence(name)} · Ottla`
}

function switchTheme () {
  const isDark = root.theme ? root.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches
  root.theme = isDark ? 'light' : 'dark'
  localStorage.setItem('theme', root.theme)
}

async function enter () {
  const { user, readOnly, namespace, isConfined } = await get('session').catch(error => {
    // The entered namespace is gone, or this user may not enter it.
    if (enteredNamespace() && [403, 404].includes(error.status)) switchNamespace(null)
    throw error
  })
  root.confined = isConfined
  root.readOnly = readOnly
  const logOut = () => request('DELETE', 'session').finally(forgetSession)
  const account = h('div.account',
    isInside() && h('p', `Namespace ${namespace} `, !isConfined && h('button.plain', { onclick: () => switchNamespace(null) }, 'Leave')),
    h('p.muted', user === 'User:ANONYMOUS' ? 'No login' : user.replace(/^User:/, ''), readOnly && ', read-only'),
    h('button', { onclick: switchTheme }, 'Theme'),
    sessionStorage.getItem('token') && h('button', { onclick: logOut }, 'Log out'))
  document.body.replaceChildren(h('header', h('div.sidebar', brand('p'), nav, account)), main)
  showPage()
}

async function start () {
  const problem = await finishOidc().catch(error => error)
  await enter().catch(async error => {
    if (error.status !== 401) throw error
    fill(document.body, loginPage(await get('login'), problem, enter))
  })
}

addEventListener('hashchange', () => {
  if (!main.isConnected) return
  showPage()
  main.focus()
  scrollTo(0, 0)
})
addEventListener('keydown', event => {
  if (event.key !== '/' || event.target.matches('input, select, textarea, dialog *')) return
  event.preventDefault()
  main.querySelector('[type=search]')?.focus()
})
root.theme = localStorage.getItem('theme') ?? ''
start().catch(error => fill(document.body, h('main.login', brand('h1'), message('critical', error.message))))
