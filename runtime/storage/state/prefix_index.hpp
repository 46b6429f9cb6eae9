#pragma once
/// A sparse index that tells in which slots the keys of entities with a given prefix can be.
///
/// Slots have no order of keys, so a scan for a prefix would visit every record. A full ordered
/// index would take as much memory as small entities do, and is not part of the stored form. This
/// index instead divides the keys into *zones* of neighbouring keys, and lists only the slot of
/// each key in its zone, which takes about five bytes. A scan then visits the slots of the
/// zones that overlap its prefix.
///
/// The index is a cache. The first complete scan for a prefix builds it, so a state whose keys
/// nobody lists pays nothing. Slots are hashes, so the keys of the first slots are a random sample,
/// and serve as the bounds of the zones, as in sample sort.
///
/// Invariant: the slot of each entity's key below `indexed_slots_` is listed in the key's zone,
/// unless that is full.
/// Further slots are harmless, so erasing a record changes nothing. A zone cannot be split without
/// its keys. One that is too large is *full*, and lists no further slots. The next scan that needs
/// such a zone builds the index again.

#include "runtime/core/records/scan_budget.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

class prefix_index {
 public:
  /// Like state::scan(), but only for the slots from `first_slot` up to `end_slot`. Returns the
  /// slot at which to resume, which is `end_slot` after the last one.
  using slot_scanner =
      std::function<std::uint32_t(std::uint32_t first_slot, std::uint32_t end_slot,
                                  scan_budget& budget, const record_callback& visit)>;

  /// Creates an index of the records that `scan_slots` visits. If it needs more than `bytes_max` of
  /// memory, scans visit all slots.
  prefix_index(slot_scanner scan_slots, std::size_t bytes_max);
  // `scan_slots_` refers to the owner, which therefore must not move either.
  prefix_index(prefix_index&&) = delete;

  /// Implements state::scan() for a state that has `record_count` records.
  std::uint32_t scan(std::uint32_t first_slot, std::uint64_t record_count, scan_budget& budget,
                     const record_callback& visit);
  /// Adds the key of a new record.
  void on_insert(std::string_view key);
  /// Frees the index.
  void drop();

 private:
  using slot_list = std::vector<std::uint16_t>;

  std::uint32_t scan_and_build(std::uint32_t first_slot, std::uint64_t record_count,
                               scan_budget& budget, const record_callback& visit);
  std::uint32_t scan_listed(std::uint32_t first_slot, const slot_list& slots, scan_budget& budget,
                            const record_callback& visit) const;
  bool begins_in_full_zone(std::string_view prefix) const;
  std::optional<slot_list> slots_of_prefix(std::string_view prefix, std::size_t count_max) const;
  bool add(std::string_view key, std::uint32_t slot);

  slot_scanner scan_slots_;
  std::size_t bytes_max_;
  /// The zones by their lower bounds. Unless the map is empty, the first bound is the empty key.
  std::map<std::string, slot_list, std::less<>> zones_;
  std::uint32_t indexed_slots_ = 0;
  bool is_sampling_ = true;  ///< True while each key has a zone of its own.
  std::size_t bytes_ = 0;
  /// After an index has not fitted, scans build none while there are more records than this.
  std::uint64_t records_max_ = UINT64_MAX;
};

}  // namespace understudy
