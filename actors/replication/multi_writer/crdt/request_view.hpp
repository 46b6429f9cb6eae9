#pragma once
/// The transactional view of the records that one request handler works on under multi-writer
/// replication.
///
/// A read resolves the concurrent versions of a record according to the record's merge_plan. Writes
/// are buffered until the handler has succeeded. The buffered writes then become the changes of a
/// log entry, and each change names the version that the handler read.
///
///   request_view view{records, now_ms, partition, plans};
///   type.run(view, request, reply);  // If the handler throws, drop the view. No record changed.
///   entry next{id, clock.next(now_ms), node, records.applied(), view.changes(id), metadata};
///   records.apply(next);

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/multi_writer/crdt/records.hpp"
#include "actors/replication/multi_writer/crdt/renewal.hpp"
#include "runtime/service/request_changes.hpp"

#include <list>
#include <map>

namespace understudy::crdt {

class request_view : public request_view_base {
 public:
  /// `store` must not change while a request is using this view.
  request_view(const record_store& store, std::int64_t now_ms, const partition_id& partition = {},
               const merge_plans& plans = no_plans())
      : request_view_base(now_ms, partition), records_(store), plans_(plans) {}

  record_bytes get(std::string_view key) override;
  std::vector<record_bytes> siblings(std::string_view key) override;
  void put(std::string_view key, std::string value) override {
    write_set_.put(key, std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    write_set_.put(key, std::move(value), true);
  }
  void erase(std::string_view key) override;
  void clear() override { write_set_.clear(); }
  std::uint64_t size() override;
  /// Scans the records, but skips expired records that an expiry sweep must not erase yet. See
  /// is_awaiting_increments() and is_awaiting_renewals() of single_value_record.
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                     const record_callback& visit) override;
  void read_range(const key_range& range, const range_visitor& visit) override {
    // The stored bytes are encoded versions, which only get() resolves to a value.
    write_set_.read_range(records_, range, [&](std::string_view key, const value_loader&) {
      return visit(key, [&] { return get(key); });
    });
  }
  /// Returns a revision that changes when the record changes. For an existing record, all replicas
  /// that return the same version return the same revision. Returns 0 if this request has changed
  /// the record.
  std::uint64_t revision(std::string_view key) override;

  /// Makes scan() skip the expired records that one of `peers` may have renewed.
  void await_renewals(std::vector<peer_horizon> peers) { renewing_peers_ = std::move(peers); }

  /// Discards the recorded reads and buffered writes, so that the view can serve the next request.
  /// The store may change between requests.
  void reset();

  /// Returns the buffered writes as the changes of entry `entry_id`, with at most one buffered
  /// write per record. The changes point into this view. The result reuses the memory of
  /// `reusable`.
  std::vector<change> changes(const dot& entry_id, std::vector<change> reusable = {}) const;
  /// Fails if the handler has read only the newest version of a record whose conflicts it must
  /// resolve (merge_plan::needs_siblings). Call it after the handler, which may ask for the
  /// siblings before or after its read.
  status check_siblings_were_read() const;
  bool has_changes() const { return !write_set_.empty(); }
  /// Returns true if the request may use the reserves of memory and disk.
  bool counts_as_delete() const { return uses_reserve() || write_set_.has_only_deletes(); }
  std::size_t bytes() const;  ///< Returns the size of the buffered changes in bytes.
  bool adds_data() const;     ///< See request_changes::adds_data().
  /// Returns true if a buffered write stores a record in a slot that has more than `bytes`. See
  /// large_slot_bytes().
  bool writes_to_slot_above(std::size_t bytes) const;

 private:
  static const merge_plans& no_plans();
  /// Records which version of a record the handler read, and whether the read included all
  /// siblings.
  struct read_base {
    dot id;
    bool saw_all_siblings = false;
  };
  struct resolved_record {
    record_bytes value;
    read_base base;
  };
  /// Resolves the stored versions of a record to the value that the handler reads, ignoring
  /// buffered writes. Propagates exceptions from the service's merge function.
  resolved_record resolve(std::string_view key, record_store::winner found) const;
  resolved_record resolve(std::string_view key) const { return resolve(key, records_.get(key)); }
  resolved_record resolve_cells(std::string_view key) const;
  resolved_record resolve_siblings(std::string_view key, record_store::winner found) const;
  void visit_stored(std::string_view key, record_store::winner found,
                    const record_callback& visit) const;
  dot base_of_blind_write(std::string_view key, const record_store::winner& found) const;
  change make_change(const request_changes::value_type& buffered, const dot& entry_id) const;
  std::optional<std::string> make_delta(const request_changes::value_type& buffered,
                                        const dot& entry_id) const;
  void append_counter_resets(std::vector<change>& out) const;
  std::string_view retain(std::string bytes) const {
    return retained_.emplace_back(std::move(bytes));
  }

  const record_store& records_;
  const merge_plans& plans_;
  request_changes write_set_;
  std::vector<peer_horizon> renewing_peers_;
  /// For each key, the record version that the request handler read. Kept only for records with
  /// concurrent versions or independently merged parts.
  std::map<std::string, read_base, std::less<>> read_bases_;
  mutable std::list<std::string> retained_;  ///< Owns the bytes that changes() returns views of.
};

}  // namespace understudy::crdt
