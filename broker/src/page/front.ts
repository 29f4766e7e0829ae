/** The Kafka side of a broker's status page. Its logic is loaded when somebody first asks. */
import type { StatusFront } from 'waymark'
import { webPage } from 'waymark/internal'
import type { BrokerContext } from '../requests/context.ts'
import type { Shown } from '../security/entrances/side-ports.ts'
import type { Routes, View } from './routes.ts'

const VIEWS: readonly View[] = ['cluster', 'topics', 'topic', 'groups', 'group', 'records']
const SCRIPTS = [
  'broker-parts.js',
  'broker-trends.js',
  'broker-records.js',
  'broker-views.js',
  'broker.js',
]
const PREFIX = '/kafka/'
const NEEDS_TOKEN = 'the broker has logins or ACLs, so this is shown only with http.token'

/** @param serving the broker while it serves clients; undefined before and after */
export function kafkaFront(serving: () => BrokerContext | undefined, shown: Shown): StatusFront {
  let routes: Routes | undefined
  return {
    page: () => webPage('broker.html', 'broker.css', SCRIPTS),
    paths: VIEWS.map(view => PREFIX + view),
    async answer(path, query, isTrusted) {
      const view = path.slice(PREFIX.length) as View
      const isShown = view === 'records' ? shown.records : view === 'cluster' || shown.names
      if (!isShown) return { code: 403, value: { error: NEEDS_TOKEN } }
      const broker = serving()
      if (broker === undefined) return { code: 503, value: { error: 'it is starting or stopping' } }
      const isOver = (): boolean => serving() === undefined
      const loaded = await import('./routes.ts')
      routes ??= new loaded.Routes(broker, isOver)
      return await routes.answer(view, query, isTrusted)
    },
  }
}
