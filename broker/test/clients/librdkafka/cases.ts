/**
 * The tests of librdkafka's suite that are run. A case is the number of a test, or `number:part`
 * for the parts of it that have this in their names. broker/docs/clients.md says which tests are
 * left out. Read a test before you add it: some connect to other ports and hosts, such as 0126.
 */

const words = (text: string): string[] => text.trim().split(/\s+/)
const parts = (test: string, names: string): string[] => words(names).map(name => `${test}:${name}`)

/** These need a broker that creates no topics by itself. 0045 has tests for both kinds. */
export const WITHOUT_AUTO_CREATE: readonly string[] = ['0045-noautocreate', '0107', '0111']

/**
 * Nothing runs beside these. They measure time, but for 0033: if deleting its topics takes long,
 * its consumer asks for one of them again, and so creates it.
 */
export const ALONE: readonly string[] = ['0001', '0033', '0038', '0125', '0127']

export const CASES: readonly string[] = [
  // The longest begin first.
  ...[0, 1, 2].map(variation => `0113:subscription_variation: ${variation}`),
  ...words('0077 0089 0076 0091 0026 0045 0094 0102'),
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
    0092 0093 0099 0109 0110 0112 0114 0118 0122 0123 0130 0132 0140`),
  // The other parts need ACLs or logins.
  ...parts(
    '0081',
    `CreateTopics DeleteTopics CreatePartitions DescribeTopics DescribeCluster AlterConfigs
    DescribeConfigs DeleteRecords ListOffsets ListConsumerGroups DescribeConsumerGroups DeleteGroups
    ListConsumerGroupOffsets AlterConsumerGroupOffsets DeleteConsumerGroupOffsets`,
  ),
  // The other part needs transactions.
  ...parts('0137', 'batch_with store_offset eof_position'),
  ...WITHOUT_AUTO_CREATE,
  ...ALONE,
]

/** Tests choose their parts by the version of Kafka that they are told. */
export function kafkaVersionFor(test: string): string {
  const others: Readonly<Record<string, string>> = {
    // Has no record formats before 0.11.
    '0052': '4.0.0',
    // Has no transactions.
    '0061': '0.10.2',
    // Has no ACLs.
    '0109': '2.0.0',
  }
  return others[test] ?? '3.8.0'
}
