#pragma once
/// The records as the handler of one request sees them, where several replicas write: of each what
/// its merge_plan makes of the living versions. What it changes is kept apart until it has
/// succeeded; then it becomes an entry, which says of each change what it was built on.
///
///   request_view view{records, now_ms, partition, plans};
///   type.run(view, request, reply);             // throws: drop the view, nothing has changed
///   entry made{id, clock.next(now_ms), node, records.applied(), view.changes(id), notes};
///   records.apply(made);

#include "runtime/service/record.hpp"
#include "runtime/service/request_changes.hpp"
#include "runtime/versions/merge_plan.hpp"
#include "runtime/versions/records.hpp"

#include <list>
#include <map>

namespace us::versions {

class request_view : public request_records {
 public:
  /// `on` stays as it is while this is used.
  request_view(const records& on, std::int64_t now_ms, const partition_id& partition = {},
               const merge_plans& plans = no_plans())
      : request_records(now_ms, partition), on_(on), plans_(plans) {}

  record_bytes get(std::string_view key) override;
  std::vector<record_bytes> versions(std::string_view key) override;
  void put(std::string_view key, std::string value) override { made_.put(key, std::move(value)); }
  void overwrite(std::string_view key, std::string value) override {
    made_.put(key, std::move(value), true);
  }
  void erase(std::string_view key) override;
  void clear() override { made_.clear(); }
  std::uint64_t size() override;
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const show_record& f) override;
  /// Of a record that is there: the same at every replica that shows the same version.
  std::uint64_t mark(std::string_view key) override;

  /// Forgets what a handler saw and changed, for the next request. The records may have changed.
  void reset();

  /// For the entry `of`: at most one for each record. Views of this. The memory of `used` is
  /// used again.
  std::vector<change> changes(const dot& of, std::vector<change> used = {}) const;
  bool changed() const { return !made_.empty(); }
  bool only_erases() const { return made_.only_erases(); }
  std::size_t bytes() const;  ///< of what it changes

 private:
  static const merge_plans& no_plans();
  /// What the handler was shown: that version, or all.
  struct base {
    dot id;
    bool all = false;
  };
  struct view_of {
    record_bytes value;
    base from;
  };
  /// Of a record that this request has not changed. Throws what merge functions throw.
  view_of look(std::string_view key, records::shown found) const;
  view_of look(std::string_view key) const { return look(key, on_.get(key)); }
  view_of resolve_cells(std::string_view key) const;
  view_of look_at_several(std::string_view key, records::shown found) const;
  change change_of(const request_changes::one& made, const dot& of) const;
  std::optional<std::string> merge_of(const request_changes::one& made, const dot& of) const;
  void add_taken(std::vector<change>& to) const;
  std::string_view owned(std::string bytes) const { return owned_.emplace_back(std::move(bytes)); }

  const records& on_;
  const merge_plans& plans_;
  request_changes made_;
  std::map<std::string, base, std::less<>> shown_;  ///< of records that were no single version
  mutable std::list<std::string> owned_;            ///< what changes() gave views of
};

}  // namespace us::versions
