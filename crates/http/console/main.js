// The frame of the console: login, navigation and theme. The address of a page is `#/name?query`.

import { forgetSession, get, request } from './api.js'
import { fill, h, message } from './dom.js'
import { sentence } from './format.js'
import { brand, finishOidc, loginPage } from './login.js'
import { brokers } from './pages/brokers.js'
import { clients } from './pages/clients.js'
import { groups } from './pages/groups.js'
import { links } from './pages/links.js'
import { overview } from './pages/overview.js'
import { records } from './pages/records.js'
import { schemas } from './pages/schemas.js'
import { security } from './pages/security.js'
import { storage } from './pages/storage.js'
import { topics } from './pages/topics.js'

const PAGES = new Map(Object.entries({ overview, topics, records, schemas, groups, links, clients, brokers, storage, security }))

const root = document.documentElement.dataset
const [nav, main] = [h('nav', { 'aria-label': 'Pages' }), h('main', { tabindex: -1 })]

function showPage () {
  const [, wanted, query] = location.hash.match(/^#\/(\w+)(.*)/) ?? []
  const name = PAGES.has(wanted) ? wanted : 'overview'
  fill(nav, [...PAGES.keys()].map(page => h('a', { href: `#/${page}`, 'aria-current': page === name && 'page' }, sentence(page))))
  fill(main, PAGES.get(name)(Object.fromEntries(new URLSearchParams(query))))
  document.title = `${sentence(name)} · Ottla`
}

function switchTheme () {
  const isDark = root.theme ? root.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches
  root.theme = isDark ? 'light' : 'dark'
  localStorage.setItem('theme', root.theme)
}

async function enter () {
  const { user, readOnly } = await get('session')
  root.readOnly = readOnly
  const logOut = () => request('DELETE', 'session').finally(forgetSession)
  const account = h('div.account',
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
