/** The request queue of kafkajs sets a timer to minus Date.now(), of which newer runtimes warn. */
export const KAFKAJS_WARNING = /^.*TimeoutNegativeWarning: -\d{13} .*\n.*\n(\(Use .*\n)?/gm
