/** What a member has executed, for its metrics. The counts are not part of the state, and differ between members. */
export class OperationCounts {
  /** Operations, whether alone or in a transaction. Each key of a lease that ends counts as a deletion, as in etcd. */
  puts = 0;
  deletes = 0;
  ranges = 0;
  /** Transactions, without those nested in another. */
  txns = 0;
  expiredLeases = 0;
}
