#pragma once
/// How records of one type merge, as their schema (messages/merge.capnp) and their service say.
///
/// Pure, and made once for a service. Errors: a schema that asks for what there is not, as a
/// counter of text, is refused with the field's name.

#include <understudy/error.hpp>
#include <understudy/service.hpp>

#include "runtime/service/conflict_policy.hpp"

#include <capnp/schema.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// Whether it is a member of its struct's union: those count as one field.
bool is_in_union(capnp::StructSchema::Field field);

enum class merge_kind : unsigned char { counter, set, map };

struct merge_plan {
  struct merged_field {
    capnp::StructSchema::Field field;
    merge_kind kind;
    std::optional<capnp::StructSchema::Field> key = {};  ///< of a map's entries
  };

  capnp::StructSchema type;
  std::vector<merged_field> merged_fields = {};  ///< in the schema's order
  /// The fields that declare nothing: each is shown as it was changed last.
  std::vector<capnp::StructSchema::Field> lww_fields = {};
  /// Its fields merge by themselves, see crdt_codec.hpp. Otherwise the record is one value.
  bool uses_cells = false;
  bool is_counter_record = false;  ///< that one value can be added to, see counter_record.hpp
  std::optional<capnp::StructSchema::Field> expiry_field = {};
  record_merger custom_merge = nullptr;  ///< of the service, for records without such fields

  /// There is nothing to do but to show the newest.
  bool is_trivial() const {
    return !uses_cells && !is_counter_record && !expiry_field && !custom_merge;
  }

  static result<merge_plan> from_schema(capnp::StructSchema type);
};

/// The plans of all records of a service. Cheap to copy.
class merge_plans {
 public:
  /// Of a service whose records are one value each.
  merge_plans() = default;
  static result<merge_plans> from_service(const service& definition, conflict_policy policy);

  /// Null: the newest is shown.
  const merge_plan* find(std::string_view key) const;
  bool exposes_siblings() const { return policy_ == conflict_policy::siblings; }

 private:
  struct prefixed_plan {
    std::string prefix;  ///< of its records' keys
    merge_plan plan;
  };

  conflict_policy policy_ = conflict_policy::newest;
  /// The longest prefix first. Null: all are trivial.
  std::shared_ptr<const std::vector<prefixed_plan>> plans_;
};

}  // namespace understudy::crdt
