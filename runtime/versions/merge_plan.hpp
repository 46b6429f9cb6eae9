#pragma once
/// How records of one type merge, as their schema (messages/merge.capnp) and their service say.
///
/// Pure, and made once for a service. Errors: a schema that asks for what there is not, as a
/// counter of text, is refused with the field's name.

#include "runtime/error.hpp"
#include "runtime/service/conflict_policy.hpp"
#include "runtime/service/service.hpp"

#include <capnp/schema.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace us::versions {

/// Whether it is a member of its struct's union: those count as one field.
bool in_union(capnp::StructSchema::Field field);

enum class merge_kind : unsigned char { counter, set, map };

struct merge_plan {
  struct merged_field {
    capnp::StructSchema::Field field;
    merge_kind merges;
    std::optional<capnp::StructSchema::Field> key = {};  ///< of a map's entries
  };

  capnp::StructSchema type;
  std::vector<merged_field> merged_fields = {};  ///< in the schema's order
  /// The fields that declare nothing: each is shown as it was changed last.
  std::vector<capnp::StructSchema::Field> plain = {};
  /// Its fields merge by themselves, see merged_fields.hpp. Otherwise the record is one value.
  bool uses_cells = false;
  bool adds = false;  ///< that one value can be added to, see adding.hpp
  std::optional<capnp::StructSchema::Field> expires = {};
  record_merge function = nullptr;  ///< of the service, for records without such fields

  /// There is nothing to do but to show the newest.
  bool trivial() const { return !uses_cells && !adds && !expires && !function; }

  static result<merge_plan> of(capnp::StructSchema type);
};

/// The plans of all records of a service. Cheap to copy.
class merge_plans {
 public:
  /// Of a service whose records are one value each.
  merge_plans() = default;
  static result<merge_plans> of(const service& s, conflict_policy conflicts);

  /// Null: the newest is shown.
  const merge_plan* find(std::string_view key) const;
  bool siblings() const { return conflicts_ == conflict_policy::siblings; }

 private:
  struct one {
    std::string prefix;  ///< of its records' keys
    merge_plan plan;
  };

  conflict_policy conflicts_ = conflict_policy::newest;
  /// The longest prefix first. Null: all are trivial.
  std::shared_ptr<const std::vector<one>> all_;
};

}  // namespace us::versions
