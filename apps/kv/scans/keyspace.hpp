#pragma once
/// Counts the keys for the section Keyspace of INFO.
///
/// The number of keys is exact, as for DBSIZE. The records have no index by expiry time, so each
/// partition derives the other numbers from a sample. These numbers are exact only if the sample
/// covers the partition.

#include <understudy/service.hpp>

#include <cstdint>
#include <optional>

#include "apps/kv/kv.capnp.h"

namespace kv {

/// The numbers of one partition, or their sums over all partitions.
struct keyspace_counts {
  std::int64_t keys = 0;
  std::int64_t expiring_keys = 0;
  double ttl_ms_sum = 0;  ///< The sum of the remaining lifetimes of the expiring keys.
};

/// Handles the request Keyspace in one partition.
void count_keyspace(understudy::records<Value>& records, Reply::Builder reply);
/// Returns the key set of the request Keyspace, which adds up the replies of all partitions.
understudy::key_set keyspace_key_set();
/// Decodes a reply to the request Keyspace. Returns nullopt for any other reply.
std::optional<keyspace_counts> read_keyspace(Reply::Reader reply);

}  // namespace kv
