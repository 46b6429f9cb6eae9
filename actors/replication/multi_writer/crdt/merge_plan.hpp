#pragma once
/// A merge plan describes how concurrent writes to the records of one type are merged. The plan has
/// two sources. Annotations in the Cap'n Proto schema give fields a merge rule, such as counter or
/// set (see understudy/merge.capnp). The application can also supply a function that merges whole
/// records.
///
/// Plans are built once per service. An annotation either takes effect, or is rejected with an
/// error that names the field. It takes effect on the record's struct and on that struct's own
/// fields. The only nesting is a counter in the entries of a map.

#include <understudy/error.hpp>
#include <understudy/service.hpp>

#include "runtime/core/records/conflict_policy.hpp"

#include <capnp/schema.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

// The annotation ids from understudy/merge.capnp. The Cap'n Proto compiler generates no C++ names
// for annotations.
inline constexpr std::uint64_t annotation_counter = 0xe41b7a90d35c26f8u;
inline constexpr std::uint64_t annotation_set = 0x9c05e8d1427fb36au;
inline constexpr std::uint64_t annotation_map = 0xb86d2f4ea1907c53u;
inline constexpr std::uint64_t annotation_fields = 0xf27c9b1e5d80a436u;
inline constexpr std::uint64_t annotation_expires = 0xa93e60d7c1f42b58u;
inline constexpr std::uint64_t annotation_newest = 0xc7d41f8a62e0b395u;

/// Returns true if the field is a member of its struct's union. All members of a union merge as one
/// field.
bool is_in_union(capnp::StructSchema::Field field);

enum class merge_kind : unsigned char { counter, set, map };

/// Like record_merger, for the record with the stored key `key`.
using keyed_merger =
    std::function<std::string(std::string_view key, const std::vector<std::string_view>& versions)>;
/// Returns a function that runs the merge function of a kind of record.
using merge_wrapper = std::function<keyed_merger(const record_kinds::kind&)>;

struct merge_plan {
  struct merged_field {
    capnp::StructSchema::Field field;
    merge_kind kind;
    std::optional<capnp::StructSchema::Field> key = {};     ///< For a map: the entries' key field.
    std::vector<capnp::StructSchema::Field> counters = {};  ///< For a map: the entries' counters.
  };

  capnp::StructSchema type;
  std::vector<merged_field> merged_fields = {};  ///< Counters, sets and maps, in schema order.
  /// The fields for which the last write wins: those with `$Merge.newest` or without annotation.
  std::vector<capnp::StructSchema::Field> lww_fields = {};
  /// True if the record's fields merge independently (see crdt_codec.hpp). If false, the record is
  /// a single value.
  bool uses_cells = false;
  /// True if the record consists only of counters and an optional expiry time, and the schema
  /// does not ask for merging field by field. Such a record is stored as one value plus each
  /// writer's increments (see counter_record.hpp).
  bool is_counter_record = false;
  std::optional<capnp::StructSchema::Field> expiry_field = {};
  /// The application's function that merges concurrent versions of a record, or null. Allowed only
  /// if the record type has no annotation other than an expiry time.
  keyed_merger custom_merge = nullptr;
  /// True if only record::siblings() resolves the conflicts, so that a reader must call it.
  bool needs_siblings = false;

  /// Returns true if plain last-write-wins on the whole record is sufficient.
  bool is_trivial() const {
    return !uses_cells && !is_counter_record && !expiry_field && !custom_merge && !needs_siblings;
  }
  /// Returns the first field, also of a map's entries, whose concurrent changes would be lost
  /// although it lacks `$Merge.newest`. Requires `uses_cells`.
  std::optional<capnp::StructSchema::Field> first_field_without_rule() const;

  /// Fails with invalid_input if an annotation of `type`, or of a type within it, has no effect.
  static result<merge_plan> from_schema(capnp::StructSchema type);
};

/// Returns true if the program of `owner` neither merges the concurrent versions of a record of
/// `kind`, nor has accepted their loss.
bool lacks_conflict_rule(const service& owner, const record_kinds::kind& kind);

/// The merge plans for all record types of a service. Cheap to copy.
class merge_plans {
 public:
  /// Creates plans under which every record is a single last-write-wins value.
  merge_plans() = default;
  /// Without `wrap`, the plans call the merge functions directly.
  static result<merge_plans> from_service(const service& definition, conflict_policy policy,
                                          const merge_wrapper& wrap = {});

  /// Returns the merge plan for the record with this key, or null if the record uses plain
  /// last-write-wins.
  const merge_plan* find(std::string_view key) const;
  bool exposes_siblings() const { return policy_ == conflict_policy::siblings; }

 private:
  struct prefixed_plan {
    std::string prefix;  ///< Key prefix of the records that the plan applies to.
    merge_plan plan;
  };

  conflict_policy policy_ = conflict_policy::newest;
  /// Sorted by prefix length, longest first. Null if all plans are trivial.
  std::shared_ptr<const std::vector<prefixed_plan>> plans_;
};

}  // namespace understudy::crdt
