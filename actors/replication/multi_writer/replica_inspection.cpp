#include "actors/replication/multi_writer/replica_inspection.hpp"

#include "actors/replication/multi_writer/reporting.hpp"
#include "runtime/core/ensure.hpp"

#include <xxhash.h>

#include <limits>

namespace understudy::multi_writer {

namespace {

/// Returns the role that the simulator shows for a replica.
const char* inspected_role(bool is_merging, bool is_serving, replica_role role) {
  if (is_merging) return "merging";
  if (is_serving) return "leader";
  if (role == replica_role::joining) return "joining";
  if (role == replica_role::retiring) return "retiring";
  return "catching up";
}

}  // namespace

inspected_replica replica_inspection::view() const {
  const auto& applied = store_.records().applied();
  std::string vector;
  applied.encode(vector);
  const auto role = role_in(group_.assignment, self_);

  // There is no total order, so the count of entries stands in for an index, and the digest of the
  // version vector (never 0) tells whether two replicas have applied the same entries.
  return {.service = name_,
          .role = inspected_role(store_.is_merging(), is_serving_(), role),
          .epoch = {group_.assignment.version},
          .leader = self_,
          .commit_index = {},
          .applied_index = {entry_count(applied)},
          .last_index = store_.log().last_index(),
          .members = group_.replicas(),
          .voters = group_.replicas().size(),
          .entries_digest = XXH3_64bits(vector.data(), vector.size()) | 1};
}

void replica_inspection::check_invariants() const {
  const auto& applied = store_.records().applied();
  const auto& log = store_.log();
  // An entry is applied before it is logged, so the records are never behind the log.
  ensure(applied.covers(log.durable_vector()));
  ensure(log.directory().last() == log.last_index());
  ensure(applied.covers(log.directory().compacted_vector()));
}

std::uint64_t replica_inspection::state_digest() const {
  std::uint64_t sum = 0;
  scan_budget all{std::numeric_limits<std::size_t>::max()};
  const auto& records = store_.records();
  // A sum does not depend on the order of the scan, which differs between replicas.
  (void)records.scan(0, all, [&](std::string_view key, const auto&) {
    const auto text = std::string{key} + '\0' + records.fingerprint(key);
    sum += XXH3_64bits(text.data(), text.size());
  });
  return sum;
}

std::uint64_t replica_inspection::record_bytes() const {
  constexpr std::size_t single_version_overhead = 16;  // See crdt::record_store.
  std::uint64_t sum = 0;
  scan_budget all{std::numeric_limits<std::size_t>::max()};
  const auto& records = store_.records();
  (void)records.scan(0, all, [&](std::string_view key, const auto& winner) {
    sum += key.size() + (winner.form == crdt::record_form::single
                             ? single_version_overhead + winner.value->size()
                             : records.fingerprint(key).size());
  });
  return sum;
}

}  // namespace understudy::multi_writer
