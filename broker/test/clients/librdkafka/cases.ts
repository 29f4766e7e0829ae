/**
 * The tests of librdkafka's suite that are run. A case is the number of a test, or `number:part`
 * for the parts of it that have this in their names. With `@listener` at its end, it runs on that
 * listener of the brokers in guarded.ts. ../README.md says which tests are left out. Read
 * a test before you add it: some connect to other ports and hosts, such as 0126.
 */

const words = (text: string): string[] => text.trim().split(/\s+/)
const parts = (test: string, names: string): string[] => words(names).map(name => `${test}:${name}`)
const on = (listener: string, names: string[]): string[] => names.map(name => `${name}@${listener}`)

export function parseCase(name: string): { test: string; part?: string; listener?: string } {
  const [rest, listener] = name.split('@')
  return {
    test: rest.slice(0, 4),
    ...(rest[4] === ':' && { part: rest.slice(5) }),
    ...(listener !== undefined && { listener }),
  }
}

/** These need a broker that creates no topics by itself. 0045 has tests for both kinds. */
export const WITHOUT_AUTO_CREATE: readonly string[] = ['0045-noautocreate', '0107', '0111']

/**
 * Nothing runs beside these. They measure time, but for 0033: if deleting its topics takes long,
 * its consumer asks for one of them again, and so creates it. DescribeCluster takes the rights
 * on the cluster away for a while. 0055 is on the guarded brokers because their bucket is in memory.
 * 0097 and 0115 fail if the broker answers while the client's thread waits for a core.
 */
export const ALONE: readonly string[] = [
  '0001',
  '0033',
  '0038',
  '0125',
  '0127',
  ...['0097@sasl_ssl', '0115@plaintext'],
  ...['0055@plaintext', '0081:DescribeCluster@sasl_ssl'],
]

export const CASES: readonly string[] = [
  // The longest begin first.
  ...[0, 1, 2].map(variation => `0113:subscription_variation: ${variation}`),
  ...words('0098 0103 0077 0089 0076 0091 0026 0045 0094 0102'),
  // As a whole, this test takes ten minutes.
  ...parts(
    '0113',
    `t_max_poll s_subscribe v_commit x_incremental a_assign b_subscribe c_subscribe d_change
    e_change f_assign g_incremental h_delete i_delete j_delete k_add l_unsubscribe m_unsubscribe
    n_wildcard`,
  ),
  ...words(`
    0002 0003 0005 0007 0008 0011 0012 0013 0014 0015 0016 0017 0018 0019 0020 0021 0022 0029 0030
    0031 0034 0035 0036 0039 0040 0041 0042 0044 0048 0049 0050 0051 0052 0053 0054 0056 0057
    0059 0060 0061 0063 0064 0065 0067 0068 0069 0070 0073 0075 0082 0083 0084 0085 0086 0088 0090
    0092 0093 0099 0109 0110 0112 0114 0118 0122 0123 0129 0130 0132 0137 0140`),
  ...parts(
    '0081',
    `CreateTopics DeleteTopics CreatePartitions DescribeTopics DescribeCluster AlterConfigs
    DescribeConfigs DeleteRecords ListOffsets ListConsumerGroups DescribeConsumerGroups DeleteGroups
    ListConsumerGroupOffsets AlterConsumerGroupOffsets DeleteConsumerGroupOffsets`,
  ),
  ...on('plaintext', words('0109 0119')),
  ...on('plaintext', parts('0081', 'CreateAcls DescribeAcls DeleteAcls')),
  // Here 0097 would expect a TLS alert for an untrusted certificate, and Node only closes.
  '0012@ssl',
  // The other part of 0135 needs share groups.
  ...on('sasl_ssl', words('0012 0135:do_test:')),
  ...on('sasl_ssl', parts('0081', 'DescribeTopics with_authorized_ops UserScramCredentials')),
  ...WITHOUT_AUTO_CREATE,
  ...ALONE,
]

/**
 * With the consumer protocol these skip themselves, but for 0045-noautocreate. That one expects all
 * partitions to be revoked at each change, and so fails with Apache Kafka too.
 */
export const CLASSIC_ONLY: readonly string[] = words(
  '0084 0132 0081:DescribeConsumerGroups 0113:g_incremental 0045-noautocreate',
)

/** Tests choose their parts by the version of Kafka that they are told. */
export function kafkaVersionFor(name: string, isKafka: boolean): string {
  const others: Readonly<Record<string, string>> = {
    // Has no record formats before 0.11.
    '0052': '4.0.0',
    // Has no ACLs, like the brokers of this case.
    '0109': '2.0.0',
    // Has configs of groups, and rights for them.
    '0081:with_authorized_ops@sasl_ssl': '4.0.0',
    '0081:AlterConfigs': '4.0.0',
    '0081:DescribeConfigs': '4.0.0',
  }
  return others[name] ?? (isKafka ? '4.0.0' : '3.8.0')
}
