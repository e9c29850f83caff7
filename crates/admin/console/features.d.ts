// The types of `features.js`, which the node generates from its features.

type Page = (query: Record<string, string>, parameters: URLSearchParams) => unknown

export const clusterPages: Record<string, Page>
export const namespacePages: Record<string, Page>
export const topicPanels: Array<(topic: string) => Promise<unknown>>
