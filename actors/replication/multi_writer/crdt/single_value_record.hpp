#pragma once
/// Reads and updates a CRDT record that merges as a single value, but has counters or an expiry
/// time. The values of the kv service are such records.
///
/// The record has three parts that merge independently:
/// - The value. Among concurrent versions, the newest version wins.
/// - The increments, which are added to the value (counter_record.hpp). Each contribution remembers
///   the expiry time that the writer saw, so that an increment which survives a concurrent delete
///   still expires.
/// - The renewals, which change only the expiry time (renewal.hpp). The record expires at the
///   latest time that the winning version or any concurrent renewal names. A record of which only
///   renewals remain has been deleted.
///
/// A key can be used again after its record has expired. A version or contribution that expired
/// before the current record was alive belongs to the earlier record, and is ignored.

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/multi_writer/crdt/records.hpp"
#include "actors/replication/multi_writer/crdt/renewal.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// Returns the deadline (see renewal::deadline_ms) of the serialized, 8-byte aligned `record`.
std::int64_t deadline_of(const merge_plan& plan, std::string_view record);
/// Returns true if the serialized, 8-byte aligned `record` has an expiry time of at most `now_ms`.
bool has_expired(const merge_plan& plan, std::string_view record, std::int64_t now_ms);

class single_value_record {
 public:
  /// Resolves the record `key` as of `now_ms`. The record need not exist. `records` must not change
  /// while this object is in use.
  single_value_record(const merge_plan& plan, const record_store& records, std::string_view key,
                      std::int64_t now_ms);

  /// Returns true if a delete has left only renewals that the delete had not seen.
  bool is_deleted() const { return is_deleted_; }
  /// Returns the serialized record that handlers read. The store must have the key. A deleted
  /// record is returned as an empty record that has expired, so that an expiry sweep erases the
  /// renewals.
  std::string read() const;
  /// Returns the same bytes as read() without copying, if the store holds these bytes 8-byte
  /// aligned. Otherwise returns nullopt.
  std::optional<std::string_view> view() const;
  /// Returns the id of the write that stored the value, or none if there were only increments.
  dot version_id() const { return winner_ ? winner_->id : dot{}; }
  /// Returns true if the record is an expired counter that must not be erased yet, because another
  /// replica may still increment the counter without knowing the expiry time. Such an increment
  /// would survive the erase and never expire. The wait ends when the renewals are causally stable,
  /// and at the latest an hour after the expiry.
  bool is_awaiting_increments() const;
  /// Returns true if the record has expired but must not be erased yet, because one of `peers` may
  /// have renewed it in time.
  bool is_awaiting_renewals(std::span<const peer_horizon> peers) const;

  /// Returns the encoded cell_delta for a handler's edit of the record, if the edit only increments
  /// counters, changes the expiry time, or both. An edit that gives an expired record another
  /// expiry time starts a new record, whose counters begin at 0.
  /// @param after the edited record, 8-byte aligned
  /// @returns nullopt if the caller must store `after` as a replacement of the whole record.
  std::optional<std::string> encode_edit(std::string_view after, origin_id origin) const;

 private:
  /// A version of the value, with the deadline of its renewals if there are any.
  struct value_version {
    dot id;
    hlc_timestamp timestamp;
    std::string_view node;
    std::int64_t deadline_ms;
    std::string_view record;  ///< The serialized record, without increments. Not aligned.
  };
  struct ended_contribution {
    std::string_view cell_id;
    observed_total observed;
  };

  bool is_expired() const { return deadline_ms_ <= now_ms_; }
  bool has_ended(std::int64_t deadline_ms) const;
  void load_versions();
  void choose_winner();
  void drop_ended_contributions();
  std::string make_renewal(std::int64_t deadline_ms, bool starts_record) const;

  const merge_plan& plan_;
  const record_store& records_;
  std::int64_t now_ms_;
  cell_map cells_;  ///< The record's cells, without the ended contributions.
  /// True if the record has only whole versions, which the store keeps 8-byte aligned.
  bool is_aligned_;
  std::vector<ended_contribution> ended_;
  std::vector<renewal> renewals_;
  std::vector<value_version> versions_;  ///< Without the versions of earlier records.
  std::optional<value_version> winner_;
  bool is_deleted_ = false;
  std::int64_t deadline_ms_;  ///< See renewal::deadline_ms.
  std::int64_t alive_at_ms_;  ///< The minimum of renewal::alive_at_ms of the unexpired parts.
};

}  // namespace understudy::crdt
