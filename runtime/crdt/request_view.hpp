#pragma once
/// The records as the handler of one request sees them, where several replicas write: of each what
/// its merge_plan makes of the living versions. What it changes is kept apart until it has
/// succeeded; then it becomes an entry, which says of each change what it was built on.
///
///   request_view view{records, now_ms, partition, plans};
///   type.run(view, request, reply);             // throws: drop the view, nothing has changed
///   entry made{id, clock.next(now_ms), node, records.applied(), view.changes(id), notes};
///   records.apply(made);

#include <understudy/record.hpp>

#include "runtime/crdt/merge_plan.hpp"
#include "runtime/crdt/records.hpp"
#include "runtime/service/request_changes.hpp"

#include <list>
#include <map>

namespace understudy::crdt {

class request_view : public request_view_base {
 public:
  /// `on` stays as it is while this is used.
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
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                     const record_callback& visit) override;
  /// Of a record that is there: the same at every replica that shows the same version.
  std::uint64_t revision(std::string_view key) override;

  /// Forgets what a handler saw and changed, for the next request. The records may have changed.
  void reset();

  /// For the entry `of`: at most one for each record. Views of this. The memory of `used` is
  /// used again.
  std::vector<change> changes(const dot& entry_id, std::vector<change> reusable = {}) const;
  bool has_changes() const { return !write_set_.empty(); }
  bool only_erases() const { return write_set_.has_only_deletes(); }
  std::size_t bytes() const;  ///< of what it changes

 private:
  static const merge_plans& no_plans();
  /// What the handler was shown: that version, or all.
  struct read_base {
    dot id;
    bool saw_all_siblings = false;
  };
  struct resolved_record {
    record_bytes value;
    read_base base;
  };
  /// Of a record that this request has not changed. Throws what merge functions throw.
  resolved_record resolve(std::string_view key, record_store::winner found) const;
  resolved_record resolve(std::string_view key) const { return resolve(key, records_.get(key)); }
  resolved_record resolve_cells(std::string_view key) const;
  resolved_record resolve_siblings(std::string_view key, record_store::winner found) const;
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
  std::map<std::string, read_base, std::less<>>
      read_bases_;                           ///< of records that were no single version
  mutable std::list<std::string> retained_;  ///< what changes() gave views of
};

}  // namespace understudy::crdt
