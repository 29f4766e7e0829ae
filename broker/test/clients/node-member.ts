/**
 * A member of a consumer group, as a process of its own: node node-member.js CLIENT BROKER TOPIC
 * GROUP [PROTOCOL]. It leaves the group after SIGTERM. group-member.ts says what it prints.
 */
const [client, broker, topic, group, protocol] = process.argv.slice(2)
// Loading both takes longer than anything else that this process does.
const join =
  client === 'kafkajs'
    ? (await import('./kafkajs-client.ts')).joinByKafkajs
    : (await import('./platformatic-client.ts')).joinByPlatformatic
const leave = await join(broker, topic, group, protocol)
process.once('SIGTERM', () => {
  void leave().then(() => process.exit())
})
