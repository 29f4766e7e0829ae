/** The identity of a connection's client: its principal, and the listener that it came by. */
export interface Identity {
  /** The listener's name. */
  readonly listener: string
  /** `User:` and the name of the login, or the subject of the client's certificate. */
  readonly principal: string
  /** Whether the user of the login has been deleted since. */
  isRevoked?(): boolean
}

export const ANONYMOUS = 'User:ANONYMOUS'
/** The name of the listener that the options `listen` and `advertise` describe. */
export const PLAIN_LISTENER = 'PLAINTEXT'
export const NO_LOGIN: Identity = { listener: PLAIN_LISTENER, principal: ANONYMOUS }
